// The first line of a script or library, such as `#!lua flags=no-writes` or `#!lua name=tools`.
//
// Source: Redis Lua API reference, "Script flags".

public import ApusProtocol

/// The flags that a script or function declares. They decide when it may run and what it may do.
public struct ScriptFlags: OptionSet, Sendable {
    public let rawValue: UInt8
    public init(rawValue: UInt8) { self.rawValue = rawValue }

    public static let noWrites = ScriptFlags(rawValue: 1 << 0)
    public static let allowOutOfMemory = ScriptFlags(rawValue: 1 << 1)
    public static let allowStale = ScriptFlags(rawValue: 1 << 2)
    public static let noCluster = ScriptFlags(rawValue: 1 << 3)
    public static let allowCrossSlotKeys = ScriptFlags(rawValue: 1 << 4)

    private static let table: KeyValuePairs<String, ScriptFlags> = [
        "no-writes": .noWrites, "allow-oom": .allowOutOfMemory, "allow-stale": .allowStale, "no-cluster": .noCluster,
        "allow-cross-slot-keys": .allowCrossSlotKeys,
    ]

    init?(name: some StringProtocol) {
        guard let flag = Self.table.first(where: { $0.key == name })?.value else { return nil }
        self = flag
    }

    public var names: [String] { Self.table.filter { contains($0.value) }.map(\.key) }
}

public enum ScriptHeader {
    /// Returns the flags of a script for EVAL; nil if it has no header.
    public static func flags(of source: Bytes) throws(ScriptError) -> ScriptFlags? {
        guard source.has("#!", at: 0) else { return nil }
        guard source.firstOffset(of: "\n") != nil else { throw ScriptError("Invalid script shebang") }
        guard let words = words(of: source) else { throw ScriptError("Invalid engine in script shebang") }
        guard words[0] == "#!lua" else { throw ScriptError("Unexpected engine in script shebang: \(words[0])") }
        var flags: ScriptFlags = []
        for word in words.dropFirst() where word != "flags=" {
            guard word.hasPrefix("flags=") else { throw ScriptError("Unknown lua shebang option: \(word)") }
            for name in word.dropFirst("flags=".count).split(separator: ",", omittingEmptySubsequences: false) {
                guard let flag = ScriptFlags(name: name) else {
                    throw ScriptError("Unexpected flag in script shebang: \(name)")
                }
                flags.insert(flag)
            }
        }
        return flags
    }

    public static func libraryName(of source: Bytes) throws(ScriptError) -> String {
        guard source.has("#!", at: 0) else { throw ScriptError("Missing library metadata") }
        guard let words = words(of: source) else { throw ScriptError("Invalid library metadata") }
        var name: String?
        for word in words.dropFirst() {
            guard word.lowercased().hasPrefix("name=") else {
                throw ScriptError("Invalid metadata value given: \(word)")
            }
            guard name == nil else {
                throw ScriptError("Invalid metadata value, name argument was given multiple times")
            }
            name = String(word.dropFirst("name=".count))
        }
        guard let name else { throw ScriptError("Library name was not given") }
        try check(name: name)
        guard words[0].lowercased() == "#!lua" else { throw ScriptError("Engine '\(words[0].dropFirst(2))' not found") }
        return name
    }

    /// Checks the name of a library or function.
    static func check(name: String) throws(ScriptError) {
        guard name.isEmpty || !name.utf8.allSatisfy({ $0.isInName && $0 < 0x80 }) else { return }
        throw ScriptError(
            "Library names can only contain letters, numbers, or underscores(_) and must be at least one character long"
        )
    }

    /// Returns the source after its header. The end of that line stays, so that line numbers do not change.
    static func body(of source: Bytes) -> Bytes {
        source.has("#!", at: 0) ? source[(source.firstOffset(of: "\n") ?? 0)..<source.count] : source
    }

    private static func words(of source: Bytes) -> [String]? {
        guard let end = source.firstOffset(of: "\n") else { return nil }
        return splitWords(source[0..<end])?.map { String(decoding: $0, as: UTF8.self) }
    }
}
