// Divides the byte stream of a link into packets. The buffer grows with the bytes that arrive, not with the length that
// a packet announces.

/// The reason why the rest of a stream cannot be read. The link is then closed.
public enum BusFramingError: Error, Equatable {
    case wrongSignature
    case impossibleLength(Int)
    case tooLong(Int, limit: Int)

    public var text: String {
        switch self {
        case .wrongSignature:
            "the packet does not begin with the signature of the cluster bus. Its sender may have a cluster-secret"
        case .impossibleLength(let length): "a packet of \(length) bytes is impossible"
        case .tooLong(let length, let limit):
            "it announces a packet of \(length) bytes; a node that is not a member may send \(limit)"
        }
    }
}

/// The bytes of a link that have arrived and were not yet returned as packets.
///
/// The length in a packet's head is checked as soon as the head has arrived.
struct BusInbox {
    /// A heartbeat has at most 65,535 gossip entries, which are 6.8 MB, and small extensions.
    static let longestHeartbeat = 16 << 20
    /// 512 MiB for a published message (the default of `proto-max-bulk-len`), and 1 MiB for its channel and header.
    static let longestPublication = 513 << 20

    private var bytes: [UInt8] = []
    private var start = 0

    /// The number of buffered bytes that `next` has not returned yet.
    var byteCount: Int { bytes.count - start }

    mutating func append(_ arrived: [UInt8]) {
        if start == bytes.count {
            bytes = arrived  // The usual case: a packet arrives whole and is returned before the next one.
        } else {
            bytes.removeSubrange(..<start)
            bytes += arrived
        }
        start = 0
    }

    /// The next whole packet, nil if more bytes must arrive first.
    ///
    /// - Parameter limit: how long a packet from this peer may be, whatever its type.
    mutating func next(upTo limit: Int = .max) throws(BusFramingError) -> ArraySlice<UInt8>? {
        guard byteCount >= BusLayout.prefixLength else { return nil }
        guard bytes[start..<start + 4].elementsEqual(BusLayout.signature) else { throw .wrongSignature }
        let length = bytes[(start + 4)..<(start + 8)].reduce(0) { $0 << 8 | Int($1) }
        let typeStart = start + BusLayout.Header.type
        let type = UInt16(bytes[typeStart]) << 8 | UInt16(bytes[typeStart + 1])
        let isLight = type & BusLayout.lightBit != 0
        let shortest = isLight ? BusLayout.lightHeaderLength : BusLayout.fullHeaderLength
        let mayBeLong = BusMessageType(rawValue: type & ~BusLayout.lightBit)?.mayBeLight ?? false
        let longest = mayBeLong ? BusInbox.longestPublication : BusInbox.longestHeartbeat
        guard (shortest...longest).contains(length) else { throw .impossibleLength(length) }
        guard length <= limit else { throw .tooLong(length, limit: limit) }
        guard byteCount >= length else { return nil }
        let packet = bytes[start..<start + length]
        start += length
        // Free the buffer. Otherwise each of thousands of links would keep the memory of its last packet.
        if start == bytes.count { (bytes, start) = ([], 0) }
        return packet
    }
}
