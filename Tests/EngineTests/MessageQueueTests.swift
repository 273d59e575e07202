// Tests the rules by which messages wait for the commit of a transaction across shards.

import ApusCluster
import Testing

@testable import ApusEngine

@Suite struct `The queue of messages` {
    private var queue = MessageQueue()

    private func message(_ text: String, _ kind: HeldMessage.Kind) -> HeldMessage {
        HeldMessage(Publication(channel: [], message: Array(text.utf8)), kind)
    }

    private mutating func commit(_ text: String, at offset: Int64) {
        let point = CommitPoint(logOffset: offset, fileOffset: 0, deadline: 5000 + offset)
        queue.append(CommittedMessages(messages: [message(text, .keyEvent)], point: point))
    }

    private mutating func admit(_ text: String, _ kind: HeldMessage.Kind) -> MessageQueue.Outcome {
        queue.admit(message(text, kind))
    }

    /// Returns the first letter of each released message.
    private mutating func release(upTo offset: Int64, at now: Int64 = 0, others: CommitSafety = .open) -> String {
        let released = queue.takeReleased(at: now) { $0.logOffset <= offset ? .safe : others }
        return String(decoding: released.map { $0.publication.message[0] }, as: UTF8.self)
    }

    @Test mutating func `releases commits and their followers in order`() {
        let before = admit("x", .plain)
        commit("a", at: 10)
        let behind = [admit("b", .plain), admit("c", .keyEvent)]
        commit("d", at: 20)
        _ = admit("e", .sharded)

        let released = [release(upTo: 9), release(upTo: 10), release(upTo: 19), release(upTo: 20)]
        let after = admit("y", .keyEvent)

        #expect(before == .passes && behind == [.queued, .queued] && after == .passes)
        #expect(released == ["", "abc", "", "de"])
        #expect(queue.byteCount == 0)
    }

    @Test mutating func `drops a lost commit and the later events, but not the messages of other clients`() {
        commit("a", at: 10)
        _ = admit("b", .keyEvent)
        commit("c", at: 20)
        _ = [admit("d", .keyEvent), admit("e", .plain), admit("f", .sharded)]

        let released = release(upTo: 10, others: .lost)

        #expect(released == "abef" && queue.isEmpty)
    }

    @Test mutating func `lets PUBLISH pass a commit that is overdue`() {
        commit("a", at: 10)
        _ = [admit("b", .plain), admit("c", .keyEvent), admit("d", .plain)]

        let early = [release(upTo: 0, at: 5009), release(upTo: 0, at: 5010)]
        let admissions = [admit("x", .plain), admit("e", .sharded), admit("f", .keyEvent)]
        let late = release(upTo: 10, at: 6000)

        #expect(early == ["", "bd"] && late == "acef")
        #expect(admissions == [.passes, .queued, .queued])
    }

    @Test mutating func `slows its producers until the deadline, and drops followers at its bound`() {
        let large = message(String(repeating: "b", count: MessageQueue.crowdedByteCount), .sharded)
        let fittingCount = MessageQueue.followerByteLimit / MessageQueue.crowdedByteCount
        commit("a", at: 10)
        let wasCrowdedAtFirst = queue.isCrowded

        let admissions = (0...fittingCount).map { _ in queue.admit(large) }
        let wasCrowded = queue.isCrowded
        commit("c", at: 20)
        _ = release(upTo: 0, at: 5010)
        let isCrowdedWhenOverdue = queue.isCrowded
        let released = release(upTo: 20)

        #expect(!wasCrowdedAtFirst && wasCrowded && !isCrowdedWhenOverdue)
        #expect(admissions == Array(repeating: .queued, count: fittingCount) + [.dropped])
        #expect(released == "a" + String(repeating: "b", count: fittingCount) + "c")
    }
}
