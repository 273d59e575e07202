// Tests the lines with which a node redirects a request or answers PSYNC. Source: the Redis Cluster specification.

import ApusCluster
import Testing

@testable import ApusLink

@Suite struct `Answers of a node` {
    @Test(arguments: [("127.0.0.1:6381", "127.0.0.1"), ("::1:6381", "::1"), (":6381", "")])
    func `name the target of a redirection`(address: String, host: String) throws {
        let redirection = try #require(Redirection("MOVED 3999 \(address)"))

        #expect((redirection.isAsk, redirection.slot, redirection.host, redirection.port) == (false, 3999, host, 6381))
    }

    @Test func `lead a route only to known nodes, and not without end`() {
        var route = RedirectChain(from: 1, hopLimit: 2)

        let steps = ["ERR no", "MOVED 5 h:9", "ASK 5 h:2", "MOVED 5 h:3", "MOVED 5 h:1"].map { error in
            route.follow(error) { $0.port <= 3 ? $0.port : nil } ? "\(route.node) \(route.isAsking)" : "stays"
        }

        #expect(steps == ["stays", "stays", "2 true", "3 false", "stays"])
    }

    @Test func `choose the kind of resynchronization`() {
        #expect(Resynchronization("+CONTINUE") == .partial(history: nil, catchUpOffset: 0))
        #expect(Resynchronization("+CONTINUE id 7") == .partial(history: "id", catchUpOffset: 7))
        #expect(Resynchronization("+CONTINUE id 7 5") == .partial(history: "id", catchUpOffset: 7, branchOffset: 5))
        for word in ["-1", "x", "\(Int64.max)", "9223372036854775808"] {
            #expect(Resynchronization("+CONTINUE id 7 \(word)") == .partial(history: "id", catchUpOffset: 7))
        }
        #expect(Resynchronization("+FULLRESYNC id 7") == .full(history: "id", offset: 7))
        #expect(Resynchronization("-NOMASTERLINK id 7") == nil)
    }

    @Test func `yield no number out of range`() {
        let numbers = ["", "0", "-1", "16383", "16384", "65536", "\(Int.max)", "\(UInt.max)", "x", ":"]
        var random = SeededGenerator(seed: 45)
        func number() -> String { numbers.randomElement(using: &random) ?? "" }

        for _ in 0..<1000 {
            if let redirection = Redirection("ASK \(number()) \(number()):\(number())") {
                #expect((0..<16384).contains(redirection.slot) && (0..<65536).contains(redirection.port))
            }
            if case .full(_, let offset) = Resynchronization("+FULLRESYNC \(number()) \(number())") {
                #expect((0...65536).contains(offset))
            }
        }
    }
}
