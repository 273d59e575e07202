// A message that the server sends without a request, such as a published message or an invalidation.

package import ApusProtocol
internal import Synchronization

/// An encoded message. All receivers on all workers share its bytes.
public final class PushedFrame: Sendable {
    private final class Text: Sendable {
        let bytes: [UInt8]
        init(_ bytes: [UInt8]) { self.bytes = bytes }
    }

    private let ofVersion2: [UInt8]
    /// Whether clients with both versions of RESP may get the message.
    private let isForAll: Bool
    /// The bytes for RESP3, which differ from those for RESP2 only in the first byte. They are made when the first
    /// receiver needs them.
    private let ofVersion3 = AtomicLazyReference<Text>()

    /// Encodes `words`: a push in RESP3, an array in RESP2.
    package init(_ words: [Bytes]) {
        let byteCount = words.reduce(64) { $0 + $1.count + 24 }
        let buffer = ReplyBuffer(capacity: byteCount)
        buffer.array(words.count)
        for word in words { buffer.bulk(word) }
        (ofVersion2, isForAll) = (buffer.unsent.array, true)
    }

    /// Uses bytes that were encoded for the version of one client.
    public init(encoded bytes: [UInt8]) {
        ofVersion2 = bytes
        self.isForAll = false
    }

    /// Returns the bytes for a client with this version of RESP.
    public func bytes(version: UInt8) -> [UInt8] {
        guard version == 3, isForAll else { return ofVersion2 }
        if let text = ofVersion3.load() { return text.bytes }
        var bytes = ofVersion2
        bytes[0] = UInt8(ascii: ">")
        return ofVersion3.storeIfNil(Text(bytes)).bytes
    }
}
