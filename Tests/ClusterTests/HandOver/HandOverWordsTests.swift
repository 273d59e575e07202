// Tests the messages of a hand-over, and its record in nodes.conf.

import Testing

@testable import ApusCluster

private func id(_ digit: Character) -> NodeID { Peer(digit).id }

private let transfer = SlotTransfer(name: id("a"), slots: SlotSet([0, 1, 2, 7, 16383]), sourceEpoch: .max, keysEnd: 77)
private let vote = OpenVote(epoch: 9, candidate: id("b"), shard: ShardID(id("c")), transfers: [transfer])
private let messages: [HandOverMessage] = [
    .terms(ElectionTerms(epoch: 9, reason: .renewal, shard: vote.shard, transfers: [transfer], knownEpochs: [8, 3])),
    .terms(
        ElectionTerms(
            epoch: 1,
            reason: .lostData,
            shard: vote.shard,
            transfers: [],
            knownEpochs: [],
            declined: [id("a")]
        )
    ),
    .openVotes([vote, OpenVote(epoch: .max, candidate: id("d"), shard: vote.shard, transfers: [])]),
    .positionQuestion(round: 3),
    .position(CopyPosition(standing: .intact, history: .max, epoch: 4, offset: 5), round: 3),
    .offerQuestion(transfer),
    .offer(name: id("a"), stands: true),
]

@Suite struct `A message of a hand-over` {
    @Test(arguments: messages.indices)
    func `is read as it was written`(index: Int) {
        #expect(HandOverMessage(messages[index].message) == messages[index])
    }

    @Test(arguments: ["", "5-3", "3,3", "4,2", "16384", "0-16384", "-1", "1-2-3", "1,", "99999999999999999999"])
    func `has no invalid slots`(word: String) {
        #expect(SlotSet(word: word[...]) == nil)
    }

    @Test func `is ignored above its limit`() {
        var message = HandOverMessage.openVotes([vote]).message
        message.payload += [UInt8](repeating: UInt8(ascii: " "), count: HandOverMessage.greatestByteCount)

        #expect(HandOverMessage(message) == nil)
    }

    @Test(arguments: 0..<4 as Range<UInt64>)
    func `leaves a readable nodes.conf, however it is damaged`(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        var cluster = try FourNodes()
        for index in cluster.peers.indices { cluster.peers[index].header.handOver = [.isCapable, .isCandidate] }
        let pieces = [
            "0", "18446744073709551615", "18446744073709551616", "-", ":", "/", ",", " ", "é", "\(cluster.peers[0].id)",
        ]
        var acceptedCount = 0
        for _ in 0..<400 {
            var message = try #require(messages.randomElement(using: &random)).message
            for _ in 0..<Int.random(in: 0...2, using: &random) {
                let start = Int.random(in: 0...message.payload.count, using: &random)
                let end = min(message.payload.count, start + .random(in: 0...3, using: &random))
                message.payload.replaceSubrange(
                    start..<end,
                    with: try #require(pieces.randomElement(using: &random)).utf8
                )
            }
            if HandOverMessage(message) != nil { acceptedCount += 1 }
            let sender = Int.random(in: cluster.peers.indices, using: &random)
            cluster.subject.receive(.module(message), from: cluster.peers[sender], on: cluster.inbound[sender])
            if Bool.random(using: &random) { cluster.subject.wait(.milliseconds(100)) }

            let saved = try NodesConfiguration(
                parsing: Array(cluster.subject.state.nodesConfiguration.utf8),
                busUsesTLS: false
            )
            #expect(saved.handOvers == cluster.subject.state.handOverRecord, "seed \(seed)")
        }
        #expect((100..<400).contains(acceptedCount))
    }
}

@Suite struct `The undecided hand-overs in nodes.conf` {
    private let line = "\(id("b")) 10.0.0.1:7000@17000 myself,master - 0 0 1 connected 0-100\n"

    @Test func `are read as they were written`() throws {
        var file = try NodesConfiguration(parsing: Array(line.utf8), busUsesTLS: false)
        file.handOvers = HandOverRecord(
            openVotes: [vote],
            offersRole: true,
            lacksChanges: true,
            offers: [transfer],
            imports: [transfer],
            unclaimed: SlotSet([5])
        )

        let text = file.text(busUsesTLS: false)

        #expect(try NodesConfiguration(parsing: Array(text.utf8), busUsesTLS: false) == file)
    }

    @Test func `are refused with their line if they are damaged`() {
        let text = line + "vars currentEpoch 1 openVote 1:x\n"

        let error = #expect(throws: NodesConfigurationError.self) {
            try NodesConfiguration(parsing: Array(text.utf8), busUsesTLS: false)
        }

        #expect(error?.text == "nodes.conf, line 2: “1:x” is not a valid value of openVote")
    }
}
