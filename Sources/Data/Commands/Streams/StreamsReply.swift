// Frames the reply of XREAD and XREADGROUP, and keeps it within COUNT, MAXCOUNT and MAXSIZE.

package import ApusProtocol

struct StreamsReply {
    private let reply: ReplyBuffer
    private let opening: Int
    private let count: Int
    private var budget: StreamBudget
    private var streamCount = 0
    private var streamOpening = 0
    /// The entries of the open stream.
    private(set) var entryCount = 0

    /// - Parameter count: the most entries of one stream; 0 for all.
    init(_ reply: ReplyBuffer, _ budget: StreamBudget, count: Int) {
        self.reply = reply
        self.budget = budget
        self.count = count
        opening = reply.openArray()
    }

    /// The most entries that the next stream can give.
    var share: Int { budget.share(of: count) }
    var allowsStream: Bool { budget.hasRoom(after: reply.mark - opening) }
    /// As in Redis, the name of a stream can use up MAXSIZE, which leaves that stream without entries.
    var allowsEntry: Bool { (count == 0 || entryCount < count) && allowsStream }

    mutating func openStream(_ key: Bytes) {
        reply.openStream(key)
        streamOpening = reply.openArray()
        streamCount += 1
        entryCount = 0
    }

    /// The caller must write one entry if this returns true.
    mutating func admitEntry() -> Bool {
        guard allowsEntry else { return false }
        entryCount += 1
        budget.noteEntry()
        return true
    }

    func closeStream() { reply.closeArray(streamOpening, count: entryCount) }

    /// Returns false, and writes nothing, if no stream was opened.
    func close() -> Bool {
        if streamCount > 0 { reply.closeStreams(opening, count: streamCount) }
        return streamCount > 0
    }
}

extension ReplyBuffer {
    /// Begins the reply of one stream among several.
    func openStream(_ key: Bytes) {
        if version == 2 { array(2) }
        bulk(key)
    }

    package func closeStreams(_ opening: Int, count: Int) {
        if version == 2 { closeArray(opening, count: count) } else { closeMap(opening, pairs: count) }
    }
}
