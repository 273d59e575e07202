// Keyspace notifications, which clients can subscribe to (`notify-keyspace-events`).
//
// A command's body states the event together with the change: `call.didChange(key, .list("lpush"))`. While
// `Call.isObserved` is false, an event costs only a test of that flag.

public import ApusKeyspace

/// An event of a key: its class, and its name in Redis.
public struct KeyEvent: Sendable {
    /// The class, which `notify-keyspace-events` names with one letter.
    public enum Kind: Sendable {
        case generic, string, list, set, hash, sortedSet, stream, expired, evicted, new, miss
        case overwritten, typeChanged
        /// The class of a boxed type.
        case lettered(UInt8)
    }

    public let kind: Kind
    public let name: StaticString

    @inline(__always)
    private init(_ kind: Kind, _ name: StaticString) { (self.kind, self.name) = (kind, name) }

    /// An event of a boxed type, whose class has this letter in `notify-keyspace-events`.
    public init(_ name: StaticString, letter: UInt8) { self.init(.lettered(letter), name) }

    @inline(__always) public static func generic(_ name: StaticString) -> Self { Self(.generic, name) }
    @inline(__always) public static func string(_ name: StaticString) -> Self { Self(.string, name) }
    @inline(__always) public static func list(_ name: StaticString) -> Self { Self(.list, name) }
    @inline(__always) public static func set(_ name: StaticString) -> Self { Self(.set, name) }
    @inline(__always) public static func hash(_ name: StaticString) -> Self { Self(.hash, name) }
    @inline(__always) public static func sortedSet(_ name: StaticString) -> Self { Self(.sortedSet, name) }
    @inline(__always) public static func stream(_ name: StaticString) -> Self { Self(.stream, name) }

    /// A command has deleted a key, for example with DEL or by removing the last element.
    @inline(__always) public static var deleted: Self { Self(.generic, "del") }
    /// The expiry of a key was set.
    @inline(__always) public static var expirySet: Self { Self(.generic, "expire") }
    public static var expired: Self { Self(.expired, "expired") }
    public static var evicted: Self { Self(.evicted, "evicted") }
    /// A key was created. This event comes before that of the command.
    public static var new: Self { Self(.new, "new") }
    /// A reading command has not found its key.
    public static var miss: Self { Self(.miss, "keymiss") }
    /// The whole value of a key was replaced.
    static var overwritten: Self { Self(.overwritten, "overwritten") }
    /// The new value of a key has another type than the one that it has replaced.
    static var typeChanged: Self { Self(.typeChanged, "type_changed") }
}

extension Call {
    /// Reports that `event` has created, changed or removed `key`.
    ///
    /// - Parameters:
    ///   - isNew: whether to publish `new` before `event`, because the key was created. Pass false after `Call.make`,
    ///     which publishes `new` itself.
    ///   - isGone: whether to publish `del` after `event`, because the value became empty and the key was removed.
    @inline(__always)
    public func didChange(_ key: Key, _ event: KeyEvent, isNew: Bool = false, isGone: Bool = false) {
        changeCount &+= 1
        if isObserved { tellChange(of: key, event, isNew: isNew, isGone: isGone) }
    }

    @inline(never)
    private func tellChange(of key: Key, _ event: KeyEvent, isNew: Bool, isGone: Bool) {
        tellChange(of: key, database: database)
        if isNew { host.keyEvent(.new, of: key, database: database) }
        host.keyEvent(event, of: key, database: database)
        if isGone { host.keyEvent(.deleted, of: key, database: database) }
    }

    /// Publishes `event` without reporting a change. Use it if the change is reported separately, or nothing changed.
    ///
    /// - Parameter database: the database of the key; nil for the selected one.
    @inline(__always)
    public func notify(_ event: KeyEvent, _ key: Key, database: Int? = nil) {
        if isObserved { host.keyEvent(event, of: key, database: database ?? self.database) }
    }

    /// Publishes that a value of the type `new` has replaced that of `key`. Does nothing if `former` is nil.
    func notifyReplacement(of former: ValueType?, by new: ValueType, _ key: Key, database: Int? = nil) {
        guard let former else { return }
        notify(.overwritten, key, database: database)
        if former != new { notify(.typeChanged, key, database: database) }
    }
}
