// Client tracking: clients that cache values are told when the keys change.
//
// By default, each partition remembers which clients have read its keys, and a change sends these clients an
// invalidation (`TrackedKeys`). With BCAST, clients are told about all keys that begin with a prefix, whether they have
// read them or not (`Broadcasts`).

public import ApusCluster
internal import ApusCommands
package import ApusProtocol

/// The options and the state of CLIENT TRACKING for one client.
///
/// Thread: the client's worker.
public struct Tracking {
    public struct Options: OptionSet, Sendable {
        public let rawValue: UInt8
        public init(rawValue: UInt8) { self.rawValue = rawValue }

        /// The client is told about all keys with its prefixes.
        public static let broadcast = Options(rawValue: 1)
        /// Only the keys of a command after CLIENT CACHING YES are remembered.
        public static let optIn = Options(rawValue: 2)
        /// The keys of a command after CLIENT CACHING NO are not remembered.
        public static let optOut = Options(rawValue: 4)
        /// The client is not told about its own changes.
        public static let noLoop = Options(rawValue: 8)
    }

    public let options: Options
    /// The client that gets the messages instead; nil for the client itself.
    public let target: SessionAddress?
    /// Set if `target` is a client of another node's gateway. Only its id counts then.
    public var targetNode: NodeID?
    /// With BCAST, the prefixes of the keys.
    public let prefixes: [[UInt8]]
    /// Whether CLIENT CACHING applies to the next command.
    public var isCachingGiven = false
    /// Whether `target` was found to have disconnected.
    public internal(set) var isTargetGone = false

    public init(_ options: Options, target: SessionAddress?, prefixes: [[UInt8]]) {
        (self.options, self.target, self.prefixes) = (options, target, prefixes)
    }

    /// An estimate of the memory that the options use, in bytes.
    public var byteCount: Int { prefixes.reduce(0) { $0 + $1.count + 160 } }

    /// Whether the keys that the next command reads must be remembered.
    package var remembersKeys: Bool {
        if options.contains(.broadcast) { return false }
        return options.contains(.optIn) ? isCachingGiven : !(options.contains(.optOut) && isCachingGiven)
    }
}

extension Session {
    /// Returns the error of CLIENT CACHING with this argument; nil if it is valid.
    package func refusal(ofCaching mode: Bytes) -> String? {
        guard let options = tracking?.options else {
            return "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT "
                + "mode enabled"
        }
        if mode.isWord("yes") {
            return options.contains(.optIn)
                ? nil : "ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode."
        }
        guard mode.isWord("no") else { return "ERR syntax error" }
        return options.contains(.optOut)
            ? nil : "ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode."
    }
}

/// A message about changed keys, encoded once for all its receivers.
final class Invalidation: Sendable {
    let keys: [[UInt8]]?
    /// For clients with RESP3.
    let push: PushedFrame
    /// For subscribers with RESP2. They get it as a message of a channel.
    let message: PushedFrame

    /// - Parameter keys: the changed keys; nil if all keys have changed.
    init(_ keys: [[UInt8]]?) {
        self.keys = keys
        push = Self.frame(keys, version: 3) { buffer in
            buffer.push(2)
            buffer.bulk("invalidate")
        }
        message = Self.frame(keys, version: 2) { buffer in
            buffer.array(3)
            buffer.bulk("message")
            buffer.bulk("__redis__:invalidate")
        }
    }

    private static func frame(_ keys: [[UInt8]]?, version: UInt8, _ begin: (ReplyBuffer) -> Void) -> PushedFrame {
        let buffer = ReplyBuffer(capacity: 256)
        buffer.version = version
        begin(buffer)
        if let keys {
            buffer.array(keys.count)
            for key in keys { key.withBytes { buffer.bulk($0) } }
        } else {
            buffer.null()
        }
        return PushedFrame(encoded: buffer.unsent.array)
    }
}
