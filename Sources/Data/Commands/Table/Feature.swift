// A part of the server that lives in a target of its own, and the functions with which its commands reach their values.

public import ApusKeyspace
public import ApusPersistence
public import ApusProtocol

/// Commands, and the types of values that they store. The commands bring their groups and ACL categories.
public struct Feature: Sendable {
    /// A module of Redis. Clients look for it in MODULE LIST, HELLO or INFO before they use its commands.
    public struct Module: Sendable {
        public let name: String
        public let version: Int
        /// Whether MODULE LIST and INFO show it without `compatible-version 8.8`, as older servers could load it, too.
        public let isAlwaysListed: Bool

        public init(_ name: String, version: Int, isAlwaysListed: Bool = false) {
            self.name = name
            self.version = version
            self.isAlwaysListed = isAlwaysListed
        }
    }

    public let commands: [Command]
    public let valueTypes: [any StoredValue.Type]
    /// Nil if the feature is a part of the core of Redis.
    public let module: Module?
    public let state: (any FeatureState.Type)?

    public init(
        commands: [Command],
        valueTypes: [any StoredValue.Type],
        module: Module? = nil,
        state: (any FeatureState.Type)? = nil
    ) {
        self.commands = commands
        self.valueTypes = valueTypes
        self.module = module
        self.state = state
    }
}

extension Call {
    /// Returns the box of `key` for a command that reads, and counts a hit or a miss.
    @inlinable
    public func readBox<Value>(_ key: Key, of type: Value.Type) throws(CommandError) -> Box<Value>? {
        guard let entry = read(key) else { return nil }
        guard let box = entry.box(of: type) else { throw .wrongType }
        return box
    }

    /// Returns the box of `key` for a command that may change it.
    @inlinable
    public func findBox<Value>(_ key: Key, of type: Value.Type) throws(CommandError) -> Box<Value>? {
        guard let entry = lookUp(key) else { return nil }
        guard let box = entry.box(of: type) else { throw .wrongType }
        return box
    }

    /// Stores an empty value under `key`, which must not exist. The caller must fill it with `change`.
    public func makeBox<Value>(_ key: Key, _ value: consuming Value) -> Box<Value> {
        notify(.new, key)
        return keyspace(of: key).make(boxing: value, under: key, in: database)
    }

    /// Lets `body` change the value of `key`, and reports the change. Removes the key if no element is left.
    ///
    /// The command should hold no copy of the value meanwhile, or the change copies the parts that it writes.
    @inlinable @inline(__always)
    public func change<Value>(_ box: Box<Value>, of key: Key, _ event: KeyEvent? = nil, _ body: (inout Value) -> Void) {
        keyspace(of: key).change(box, body)
        didChangeBox(of: key, event, isEmpty: box.value.count == 0)
    }

    @usableFromInline
    func didChangeBox(of key: Key, _ event: KeyEvent?, isEmpty: Bool) {
        if isEmpty { keyspace(of: key).remove(key, in: database) }
        didChange(key)
        if let event { notify(event, key) }
        if isEmpty { notify(.deleted, key) }
    }
}
