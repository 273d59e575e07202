// The frames of a gateway link, which carries the requests and replies of many clients.
//
//     kind (1 byte)   stream (4 bytes)   length (4 bytes)   payload
//
// Numbers are little-endian. A stream connects one client of the entry node with its remote session at the owner.

internal import ApusProtocol

struct Frame {
    enum Kind: UInt8 {
        /// Requests or replies in RESP, cut at any byte.
        case data = 1
        /// Ends a stream. The owner adds a `CloseReason`.
        case close
        /// The first one of an entry node has its `LinkVersion`, if the owner has announced one.
        case ping
        /// Also the first frame of the owner, with which it accepts the link and announces its `LinkVersion`.
        case pong

        // The entry node sends the next ones only while the stream owes no reply, so they apply at once.

        /// A `ClientProfile`. The first one opens the stream.
        case profile
        /// The `RemoteOptions` of the next requests.
        case options
        /// Ends the dropping of requests that a `Redirect` has begun.
        case resume
        case unwatch
        /// The source of a script, for EVALSHA.
        case script

        /// The client has stopped sending, so a request that has to wait long must end its stream.
        case hangUp
        /// From the owner: the channel and the message of a PUBLISH that a script or transaction has run.
        case publish
        /// From the owner, before the reply to a read: a `KeyAge`.
        case age
        /// A `SubscriptionChange`.
        case subscribe
        /// From the entry node: a `RemoteTracking`. From the owner: its confirmation, if it needs one.
        case track
        /// `InvalidatedKeys`, for a tracking client or for its target.
        case invalidate
        /// From the owner: the target of `RemoteTracking.redirects` has disconnected.
        case lostTarget
        /// The sender's `LogicalClock`, in 8 bytes. It comes before other frames when that is used and has changed.
        case time
        /// The digests of a `ScriptSearch`, on a stream without a remote session. This frame needs `ClusterFeature.scriptSearch`.
        case findScripts
    }

    static let headerByteCount = 9

    let kind: Kind
    let stream: UInt32
    let payload: Bytes

    var byteCount: Int { Self.headerByteCount + payload.count }

    /// Returns the frame at the start of `bytes`; nil if it is not complete yet.
    static func first(in bytes: Bytes) throws(MalformedMessage) -> Frame? {
        guard bytes.count >= headerByteCount else { return nil }
        guard let kind = Kind(rawValue: bytes[0]) else { throw MalformedMessage() }
        let end = headerByteCount + Int(bytes.word32(at: 5))
        guard end <= bytes.count else { return nil }
        return Frame(kind: kind, stream: bytes.word32(at: 1), payload: bytes[headerByteCount..<end])
    }

    /// - Precondition: the payload is shorter than 4 GiB.
    func write(to output: ReplyBuffer) {
        output.append(byte: kind.rawValue)
        let numbers = (UInt64(stream) | UInt64(UInt32(payload.count)) << 32).littleEndian
        unsafe withUnsafePointer(to: numbers) { unsafe output.append(Bytes(base: $0, count: 8)) }
        output.append(payload)
    }

    /// Returns a frame about the link itself.
    static func encoded(_ kind: Kind, _ payload: [UInt8]) -> [UInt8] {
        let buffer = ReplyBuffer(capacity: 128)
        payload.withBytes { Frame(kind: kind, stream: 0, payload: $0).write(to: buffer) }
        return buffer.unsent.array
    }
}

/// Why a stream has ended before its client.
package enum CloseReason: Equatable {
    /// The requests without a reply may or may not have run.
    case lost(reason: String)
    /// The owner has run none of the requests without a reply, and they get this error.
    case refused(error: String)
    /// The owner has closed the remote session as it closes clients, for example for CLIENT KILL or an output limit.
    case killed

    var encoded: [UInt8] {
        switch self {
        case .lost(let reason): [0] + reason.utf8
        case .refused(let error): [1] + error.utf8
        case .killed: [2]
        }
    }

    init(_ payload: Bytes) {
        let text = payload[min(1, payload.count)..<payload.count].text
        switch payload.isEmpty ? 0 : payload[0] {
        case 1: self = .refused(error: text)
        case 2: self = .killed
        default: self = .lost(reason: text)
        }
    }
}

/// The frames and fields that one end of a link understands. The other end sends no others.
enum LinkVersion: UInt8, Comparable {
    /// Apus 1.1, which announces nothing.
    case first
    /// Adds the frames `hangUp` and `publish`, and `Step.Decide.Options`.
    case second
    /// Adds the frames from `age` to `time`, and the `RemoteOptions` that say so.
    case third

    static let latest = third
    static let announcement = [latest.rawValue]

    static func < (one: Self, other: Self) -> Bool { one.rawValue < other.rawValue }

    /// A later version understands all of this one.
    init(announced payload: Bytes) { self = payload.isEmpty ? .first : LinkVersion(rawValue: payload[0]) ?? .latest }
}
