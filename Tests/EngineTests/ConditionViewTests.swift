// Tests which rule decides about a command when several conditions hold at once.

import ApusCommands
import ApusProtocol
import Testing

@testable import ApusEngine

@Suite struct `The verdict on a command` {
    enum State: Sendable {
        case replica, redirecting, stale, fullDisk, fewReplicas, subscriber, beginsLoading, loading, keepsOldData,
            paused,
            deciding
    }

    private static func declared(_ name: String, _ flags: CommandFlags, _ traits: CommandTraits = []) -> Command {
        Command(name, "", arity: .atLeast(1), flags: flags, traits: traits, group: .generic, since: "1.0.0") { _ in }
    }

    private static let commands = [
        declared("get", .readonly), declared("set", .write), declared("info", [.loading, .stale]),
        declared("ping", .fast, [.forSubscribers, .reportsDiskFailure]), declared("replicaof", .stale, .endsLoading),
    ]

    /// Returns the code of the error, or what happens instead.
    private func outcome(of name: String, in states: [State], from origin: CommandOrigin = .client) throws -> String {
        var conditions = Conditions()
        let session = Session(id: 1, worker: 0, now: 0)
        for state in states {
            switch state {
            case .replica:
                (conditions.isReplica, conditions.isReadOnly, conditions.primaryAddress) = (true, true, "a:1")
            case .redirecting: session.followsRedirections = true
            case .stale: conditions.isStale = true
            case .fullDisk: conditions.writeRefusal = .failedSave
            case .fewReplicas: conditions.writeRefusal = .tooFewReplicas
            case .subscriber: session.obstacles.insert(.onlySubscribes)
            case .beginsLoading: (conditions.isLoading, conditions.loadingDelayEnd) = (true, 2)
            case .loading: conditions.isLoading = true
            case .keepsOldData: conditions.keepsOldData = true
            case .paused: conditions.pauses[.client] = Pause(mode: .write, end: 2)
            case .deciding: conditions.decisionCount = 1
            }
        }
        let command = try #require(Self.commands.first { $0.name == name })
        let view = ConditionView(conditions, version: 1, origin: origin, isClusterEnabled: false)
        let words = OwnedArguments([Array(name.utf8)])
        defer { extendLifetime((words, session)) }
        switch view.verdict(
            on: WorkUnit(.request(words.arguments), command, of: session),
            at: 1,
            followsRedis70: false,
            isInCache: false
        )
        {
        case .run: return "runs"
        case .runUnlocked: return "runs unlocked"
        case .postpone(let reason): return "waits: \(reason)"
        case .refuse(let refusal): return String(refusal.text.prefix { $0 != " " })
        }
    }

    @Test(
        arguments: [
            ("set", [], "runs"),
            ("set", [.replica, .redirecting, .fullDisk], "REDIRECT"),
            ("set", [.replica, .redirecting, .paused], "waits: pause"),
            ("info", [.replica, .redirecting, .stale], "runs"),
            ("set", [.replica, .fullDisk], "MISCONF"),
            ("ping", [.fullDisk], "MISCONF"),
            ("ping", [.fewReplicas], "runs"),
            ("set", [.replica, .stale], "READONLY"),
            ("get", [.replica, .stale, .subscriber], "MASTERDOWN"),
            ("get", [.subscriber, .loading], "ERR"),
            ("get", [.beginsLoading], "waits: busy"),
            ("set", [.loading, .paused], "LOADING"),
            ("replicaof", [.loading], "LOADING"),
            ("replicaof", [.loading, .keepsOldData], "runs"),
            ("set", [.paused, .deciding], "waits: pause"),
            ("set", [.deciding], "waits: conditions"),
            ("get", [.paused, .deciding], "runs"),
        ] as [(String, [State], String)]
    )
    func `follows the first rule that applies`(command: String, states: [State], expected: String) throws {
        #expect(try outcome(of: command, in: states) == expected)
    }

    @Test func `lets accepted changes run, but a pause holds those of the primary`() throws {
        let states: [State] = [.replica, .stale, .fullDisk, .loading, .deciding]

        #expect(
            try [CommandOrigin.file, .primary].map { try outcome(of: "set", in: states, from: $0) } == ["runs", "runs"]
        )
        #expect(try outcome(of: "set", in: [.paused], from: .file) == "runs")
        #expect(try outcome(of: "set", in: [.paused], from: .primary) == "waits: pause")
    }
}
