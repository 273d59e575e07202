// The messages that a client has not received yet. All receivers of a message share its bytes.

internal import ApusProtocol

struct PushQueue {
    /// Messages before `firstIndex` were sent, and are empty.
    private var messages: [[UInt8]] = []
    private var firstIndex = 0
    /// The part of the first message that was sent.
    private var sentByteCount = 0
    /// The number of bytes that were not sent.
    private(set) var byteCount = 0
    /// The memory of the messages that were not sent completely.
    private var blockByteCount = 0

    /// Short messages are joined up to this size, so that one system call sends them.
    private static let joinedByteCount = 32 << 10

    var isEmpty: Bool { byteCount == 0 }
    /// The memory beyond `byteCount`. For short messages, it is more than their bytes.
    var overheadByteCount: Int { blockByteCount + messages.capacity * MemoryLayout<[UInt8]>.stride - byteCount }

    mutating func append(_ message: [UInt8]) {
        messages.append(message)
        byteCount += message.count
        blockByteCount += message.blockByteCount
    }

    /// Lends the next bytes to `body`. The queue must not be empty.
    ///
    /// - Parameter scratch: an empty buffer, in which short messages are joined.
    func withNextBytes<Result>(joiningIn scratch: ReplyBuffer, _ body: (Bytes) -> Result) -> Result {
        messages[firstIndex].withBytes { message in
            let first = message[sentByteCount..<message.count]
            guard first.count < min(byteCount, Self.joinedByteCount) else { return body(first) }
            defer { scratch.clear() }
            scratch.append(first)
            for message in messages[(firstIndex + 1)...] {
                guard scratch.count + message.count <= Self.joinedByteCount else { break }
                message.withBytes { scratch.append($0) }
            }
            return body(scratch.unsent)
        }
    }

    /// Removes bytes that were sent.
    mutating func removeFirst(byteCount count: Int) {
        byteCount -= count
        guard !isEmpty else { return removeAll() }
        sentByteCount += count
        while sentByteCount >= messages[firstIndex].count {
            let message = exchange(&messages[firstIndex], with: [])
            sentByteCount -= message.count
            blockByteCount -= message.blockByteCount
            firstIndex += 1
        }
        if firstIndex > messages.count / 2 { messages.removeFirst(exchange(&firstIndex, with: 0)) }
    }

    /// Copies all bytes to `buffer`, and removes them.
    mutating func move(to buffer: ReplyBuffer) {
        for message in messages[firstIndex...] {
            message.withBytes { buffer.append($0[exchange(&sentByteCount, with: 0)..<$0.count]) }
        }
        removeAll()
    }

    mutating func removeAll() {
        messages.removeAll(keepingCapacity: messages.capacity <= 64)
        (firstIndex, sentByteCount, byteCount, blockByteCount) = (0, 0, 0, 0)
    }
}

extension [UInt8] {
    /// The size of the allocation, which begins with a header of 32 bytes.
    fileprivate var blockByteCount: Int { 32 + capacity }
}
