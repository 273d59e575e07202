// Keyspace notifications, which clients can subscribe to (`notify-keyspace-events`).

/// An event of a key: its class, and its name in Redis. The constructors are inlinable, so that a command builds
/// its event only if it reports it.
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

    @inlinable
    init(_ kind: Kind, _ name: StaticString) {
        self.kind = kind
        self.name = name
    }

    /// An event of a boxed type, whose class has this letter in `notify-keyspace-events`.
    public init(_ name: StaticString, letter: UInt8) { self.init(.lettered(letter), name) }

    @inlinable public static func generic(_ name: StaticString) -> Self { Self(.generic, name) }
    @inlinable public static func string(_ name: StaticString) -> Self { Self(.string, name) }
    @inlinable public static func list(_ name: StaticString) -> Self { Self(.list, name) }
    @inlinable public static func set(_ name: StaticString) -> Self { Self(.set, name) }
    @inlinable public static func hash(_ name: StaticString) -> Self { Self(.hash, name) }
    @inlinable public static func sortedSet(_ name: StaticString) -> Self { Self(.sortedSet, name) }
    @inlinable public static func stream(_ name: StaticString) -> Self { Self(.stream, name) }

    /// A command has deleted a key, for example with DEL or by removing the last element.
    @inlinable public static var deleted: Self { Self(.generic, "del") }
    /// The expiry of a key was set.
    @inlinable public static var expirySet: Self { Self(.generic, "expire") }
    @inlinable public static var expired: Self { Self(.expired, "expired") }
    @inlinable public static var evicted: Self { Self(.evicted, "evicted") }
    /// A key was created. This event comes before that of the command.
    @inlinable public static var new: Self { Self(.new, "new") }
    /// A reading command has not found its key.
    @inlinable public static var miss: Self { Self(.miss, "keymiss") }
    /// The whole value of a key was replaced.
    @inlinable public static var overwritten: Self { Self(.overwritten, "overwritten") }
    /// The new value of a key has another type than the one that it has replaced.
    @inlinable public static var typeChanged: Self { Self(.typeChanged, "type_changed") }
}
