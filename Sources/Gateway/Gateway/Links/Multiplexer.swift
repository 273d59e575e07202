// One end of a gateway link: writes and reads its frames, and shares the socket fairly among the streams.
//
// A stream may add at most one portion at a time, and none while the link is full. It then waits in a queue. So a huge
// request or reply delays the other streams only by a few portions.

internal import ApusEngine
internal import ApusLink
internal import ApusProtocol
internal import ApusSystem

/// An end of a stream that may have more bytes than the link has taken.
protocol StreamEnd: AnyObject {
    /// Whether it is in the queue of its `Multiplexer`, which alone sets this.
    var waitsForRoom: Bool { get set }
    func linkHasRoom()
}

/// Thread: the worker's.
final class Multiplexer {
    static let portion = 64 << 10
    /// Streams wait while so many bytes are unsent.
    private static let fullByteCount = 256 << 10

    /// Nil if the other end is on this worker.
    let link: (any LinkConnection)?

    /// Called when there may be something to write or to read.
    var onActivity: () -> Void = {}
    /// Set once the other end has announced that it takes the frame `time`.
    var clock: LinkClock?
    private var toldTime: Int64 = 0
    /// Whether the socket may have more bytes.
    private var isReadable = false
    private var isPeerClosed = false
    private let output: ReplyBuffer
    /// The output of the other end, if that is on this worker.
    private let input: ReplyBuffer?
    private var queue: [any StreamEnd] = []

    init(_ link: any LinkConnection) {
        self.link = link
        output = link.output
        input = nil
    }

    private init(output: ReplyBuffer, input: ReplyBuffer) {
        link = nil
        self.output = output
        self.input = input
    }

    /// Returns the two ends of a link without a socket, on which a node reaches its own keys.
    static func pair() -> (Multiplexer, Multiplexer) {
        let (one, other) = (ReplyBuffer(), ReplyBuffer())
        return (Multiplexer(output: one, input: other), Multiplexer(output: other, input: one))
    }

    var isFull: Bool { output.count >= Self.fullByteCount }
    /// Whether the frames that wait for no room must stop, too.
    var isBackedUp: Bool { output.count >= 32 << 20 }
    /// Whether turns may skip it until `onActivity`. Nothing reports the bytes from the same worker.
    var isAtRest: Bool { link != nil && !hasWork && bufferedByteCount == 0 && link?.unsentByteCount == 0 }
    var bufferedByteCount: Int { output.count + (link?.unread.count ?? 0) }
    /// Whether `flush` or `receive` can do more without an event.
    var hasWork: Bool { isReadable || input?.isEmpty == false || !queue.isEmpty && !isFull }

    // MARK: Sending

    func send(_ kind: Frame.Kind, on stream: UInt32 = 0, _ payload: [UInt8] = []) {
        willSend()
        payload.withBytes { Frame(kind: kind, stream: stream, payload: $0).write(to: output) }
    }

    /// Takes the first of `bytes`, and returns their number. If some are left, `end` gets a turn later.
    func send(_ bytes: Bytes, on stream: UInt32, of end: some StreamEnd) -> Int {
        guard !end.waitsForRoom else { return 0 }
        willSend()
        let count = isFull ? 0 : min(bytes.count, Self.portion)
        if count > 0 { Frame(kind: .data, stream: stream, payload: bytes[0..<count]).write(to: output) }
        if count < bytes.count {
            end.waitsForRoom = true
            queue.append(end)
        }
        return count
    }

    private func willSend() {
        if output.isEmpty { onActivity() }
        guard let time = clock?.time, exchange(&toldTime, with: time) != time else { return }
        var writer = WireWriter(capacity: 8)
        writer.fixed(UInt64(clamping: time), .littleEndian)
        writer.bytes.withBytes { Frame(kind: .time, stream: 0, payload: $0).write(to: output) }
    }

    /// Gives the waiting streams a turn each, and writes to the socket.
    func flush() {
        if !queue.isEmpty { serveQueue() }
        if let link, link.unsentByteCount > 0 { link.flush() }
    }

    /// Each worker has links to all nodes. If each kept the room of its largest message, they would displace the keys.
    func trimBuffers() { if let link { link.trimBuffers() } else { output.trimIfEmpty() } }

    private func serveQueue() {
        var servedCount = 0
        for end in queue where !isFull {
            assert(end.waitsForRoom)
            servedCount += 1
            end.waitsForRoom = false
            end.linkHasRoom()
        }
        queue.removeFirst(servedCount)
    }

    // MARK: Receiving

    func note(_ readiness: Poller.Readiness) {
        onActivity()
        // An event with urgent data needs the same care, because a read stops at them.
        if !readiness.isDisjoint(with: .peerClosed.union(.failed).union(.urgent)) { isPeerClosed = true }
        if readiness != .writable, link?.isClosed == false { isReadable = true }
    }

    func read() { isReadable = link?.read(findsEnd: isPeerClosed) ?? 0 >= Link.portion }

    /// Calls `handle` with each frame that has arrived. It may send frames, but must not flush.
    func receive(_ handle: (Frame) -> Void) throws(MalformedMessage) {
        if let link {
            guard isReadable || link.isClosed else { return }
            read()
            link.take(byteCount: try Self.forEachFrame(in: link.unread, handle))
        } else if let input, !input.isEmpty {
            _ = try Self.forEachFrame(in: input.unsent, handle)
            input.clear()
        }
    }

    private static func forEachFrame(in bytes: Bytes, _ handle: (Frame) -> Void) throws(MalformedMessage) -> Int {
        var offset = 0
        while let frame = try Frame.first(in: bytes[offset..<bytes.count]) {
            offset += frame.byteCount
            handle(frame)
        }
        return offset
    }

    func close() {
        link?.close()
        queue = []
        isReadable = false
    }
}

/// The logical clock of a node, read with the time of its worker.
struct LinkClock {
    let clock: LogicalClock
    @safe unowned(unsafe) let host: any ExecutorHost

    var time: Int64? { clock.isUsed ? clock.time(at: host.monotonicNanoseconds) : nil }

    func observe(_ frame: Frame) {
        if frame.payload.count == 8 {
            clock.observe(Int64(clamping: frame.payload.word64(at: 0)), at: host.monotonicNanoseconds)
        }
    }
}
