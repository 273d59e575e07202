// Tests the encoding of the steps and records of transactions across shards, and a remote session that gets damaged
// ones.

import ApusCluster
import ApusCommands
import ApusKeyspace
import ApusProtocol
import Testing

@testable import ApusEngine
@testable import ApusGateway
@testable import ApusNodeSimulator
@testable import ApusTransactions

private let id = TransactionID(origin: 300, number: 7)
private let participant = ParticipantID(part: 1, slot: 7629)

private func command(_ line: String) -> ShardCommand {
    ShardCommand(index: 0, database: 0, words: OwnedArguments(line.split(separator: " ").map { Array($0.utf8) }))
}

private func prepare(_ mode: Step.Prepare.Mode) -> Step.Prepare {
    var subtransaction = Subtransaction()
    subtransaction.commands = [command("SET k v")]
    subtransaction.transfers = [KeyTransfer(key: KeyName(Array("{k}2".utf8), in: 0), need: .value, part: 1)]
    return Step.Prepare(
        id: id,
        mode: mode,
        participant: participant,
        homeSlot: 5,
        isHome: false,
        waits: false,
        timeoutMilliseconds: 1000,
        copyByteLimit: 100,
        subtransaction: subtransaction
    )
}

private var steps: [Step] {
    var (subtransaction, writeSet) = (Subtransaction(), CommitDecision.WriteSet(for: participant))
    subtransaction.commands = [command("RENAME k other"), command("LMOVE {k}2 other LEFT LEFT")]
    subtransaction.transfers = [
        KeyTransfer(
            key: KeyName(Array("other".utf8), in: 0),
            need: .presence,
            part: 1,
            content: KeyContent(payload: [], expiry: nil)
        )
    ]
    writeSet.changes = [command("RPUSH {k}2 x")]
    let decide = Step.Decide(
        id: id,
        term: nil,
        participants: [participant],
        waits: false,
        validUntil: .max,
        isOutOfMemory: false,
        copyByteLimit: 100,
        subtransaction: subtransaction
    )
    return [
        .greet, .prepare(prepare(.durable)),
        .commit(Step.Commit(id: id, time: 5, writeSet: writeSet, isAsking: false, isForClient: true)),
        .decide(decide), .prepare(prepare(.optimistic)), .resolve(id, homeSlot: 5), .abort(id, isAnswered: true),
        .forget(id, isAnswered: false), .confirm([Step.EarlyCommit(id: id, participant: participant)]),
        .commit(
            Step.Commit(id: id, time: 5, writeSet: writeSet, isAsking: false, isForClient: true, mayAnswerEarly: true)
        ),
    ] + tentativeSteps(subtransaction)
}

private func tentativeSteps(_ withCopies: Subtransaction) -> [Step] {
    let key = KeyName(Array("k".utf8), in: 0)
    let plain = TentativeCall(
        subtransaction: prepare(.durable).subtransaction,
        keys: [key],
        changes: [command("DEL k")],
        lookups: [PatternLookup(key: key, field: [102])],
        options: .isInScript,
        copyByteLimit: 100
    )
    var keyless = TentativeCall()
    keyless.subtransaction.commands = [command("TIME")]
    let actions: [(callCount: Int, action: TentativeStep.Action)] = [
        (0, .call(plain)), (1, .renew(busyText: "BUSY")), (1, .vote(participant, homeSlot: nil)),
        (0, .call(TentativeCall(subtransaction: withCopies, options: [.hasCopies, .sorts], copyByteLimit: 100))),
        (1, .decide(nil, participants: [participant])), (0, .run(keyless)), (0, .source(command("FCALL f 0"))),
    ]
    return actions.map {
        .tentative(TentativeStep(id: id, callCount: $0, time: 5, timeoutMilliseconds: 1000, action: $1))
    }
}

private func damage(_ bytes: [UInt8], _ random: inout SplitMix) -> [UInt8] {
    var bytes = bytes
    let place = Int.random(in: 0..<bytes.count, using: &random)
    let pieces: [[UInt8]] = [
        [], [0], [1], [0x7F], Array(repeating: 0xFF, count: 9) + [1], [.random(in: 0...255, using: &random)],
    ]
    bytes.replaceSubrange(place...place, with: pieces.randomElement(using: &random) ?? [])
    return bytes
}

@Suite struct `A record of a transaction` {
    private static let intent = Record.intent(
        Intent(prepare(.durable), keys: [KeyName([107], in: 0)], time: 128, version: 3)
    )

    /// Files contain these bytes, so later versions must read them.
    @Test func `keeps its format`() {
        let name = Array("apus-transaction".utf8) + [1]
        let commands: [UInt8] = [1, 0, 0, 0, 3, 3, 83, 69, 84, 1, 107, 1, 118]
        let head: [UInt8] = [0, 0xAC, 2, 7, 1, 0xCD, 0x3B, 5]
        let decision = CommitDecision(
            id,
            homeSlot: 5,
            time: 128,
            writeSets: [CommitDecision.WriteSet(for: participant)]
        )

        #expect(Self.intent.encoded == name + head + commands + [1, 0, 1, 107, 0, 0x80, 1, 1])
        #expect(Record.decision(decision).encoded == name + [2, 0xAC, 2, 7, 5, 0x80, 1, 1, 1, 0xCD, 0x3B, 0])
        #expect(
            [Record.release(id).encoded, Record.forget(id).encoded] == [
                name + [1, 0xAC, 2, 7], name + [3, 0xAC, 2, 7],
            ]
        )
    }

    @Test func `keeps its format for the effects of a script`() throws {
        let attempt = OpenAttempt(id)
        Array("*2\r\n$3\r\nDEL\r\n$1\r\nk\r\n".utf8).withBytes { attempt.record($0, in: 0, for: .all) }
        let bytes = Record.intent(Intent(of: attempt, as: participant, homeSlot: 5, time: 128)).encoded
        let head: [UInt8] = [1, 4, 0xAC, 2, 7, 1, 0xCD, 0x3B, 5, 0, 0, 0, 0x80, 1, 0]

        #expect(bytes == Array(Record.name.utf8) + head + [1, 0, 0, 0, 2, 3, 68, 69, 76, 1, 107, 3, 0])
        #expect(try bytes.withBytes(Record.init)?.encoded == bytes)
    }

    @Test func `is read whole or refused`() throws {
        let bytes = Self.intent.encoded

        #expect(try bytes.withBytes(Record.init)?.encoded == bytes)
        for count in Record.name.utf8.count..<bytes.count {
            #expect(throws: MalformedMessage.self) { try Array(bytes[..<count]).withBytes(Record.init) }
        }
    }
}

@Suite struct `A step of a transaction` {
    /// These are the formats of version 1.1.0.
    @Test func `keeps its format`() {
        let heads: [[UInt8]] = [
            [0],
            [1, 0xAC, 2, 7, 2, 1, 0xCD, 0x3B, 5, 0, 0, 0xE8, 7, 100],
            [3, 0xAC, 2, 7, 5, 1, 0xCD, 0x3B, 1],
            [2, 0xAC, 2, 7, 0, 1, 1, 0xCD, 0x3B, 0, 255, 255, 255, 255, 255, 255, 255, 255, 127, 0, 100],
            [1, 0xAC, 2, 7, 0],
            [4, 0xAC, 2, 7, 5],
            [5, 0xAC, 2, 7, 1],
            [6, 0xAC, 2, 7, 0],
        ]

        for (step, head) in zip(steps, heads) { #expect(Array(step.encode().prefix(head.count)) == head) }
    }

    @Test func `is read as it was written`() throws {
        for step in steps { #expect(try step.encode().withBytes(Step.decode).encode() == step.encode()) }
    }

    @Test(arguments: 0..<4 as Range<UInt64>)
    func `does no harm if it is damaged`(seed: UInt64) {
        var random = SplitMix(state: seed)
        let node = TestNode(cluster: true)
        node.core.conditions.change { $0.slotMap = SlotState.maps[.served] }
        let request = ReplyBuffer()
        for step in Array(repeating: steps, count: 200).joined() {
            let remote = node.client()
            remote.session.router = RemoteRouter(remote.session, on: node.executors[0])
            request.clear()
            request.array(2)
            request.bulk("\0step")
            (Bool.random(using: &random) ? step.encode() : damage(step.encode(), &random)).withBytes(request.bulk)

            let reply = remote.send(request.unsent)

            #expect(reply.isEmpty || (try? reply.withBytes(StepAnswer.read)) != nil)
            if !reply.isEmpty { _ = try? damage(reply, &random).withBytes(StepAnswer.read) }
            remote.leave()
            if case .forget = step { node.core.transactions.removeAll(at: 0) }
        }
        node.checkInvariants()
    }

    @Test func `is an unknown command for a client`() {
        let (client, request) = (TestNode(cluster: true).client(), ReplyBuffer())
        Step.greet.write(to: request)

        #expect(client.send(request.unsent).starts(with: "-ERR unknown command".utf8))
    }
}
