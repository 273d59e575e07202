// Tests which calls count as statements. The grammar is that of the Lua 5.1 manual, section 8.

import ApusProtocol
import Testing

@testable import ApusScripting

@Suite struct `The marker of statements` {
    private func marked(_ source: String) -> String {
        String(decoding: Array(source.utf8).withBytes(StatementMarker.mark), as: UTF8.self)
    }

    /// `<` and `>` enclose each callee that must be marked.
    @Test(arguments: [
        "<redis.call>(1) <server . pcall> (2); <redis.call>(redis.call(3))",
        "for i = 1, 2 do <redis.call>(i) end <redis.call>(1)",
        "if redis.call(1) then <redis.call>(2) elseif redis.call(3) then else <redis.call>(4) end",
        "local a, run = 1, redis.call <run>(1) a = run(2) return run(3)",
        "f(function(...) <redis.call>(...) end, redis.call(1))",
        "local t = {1; redis.call(1); function() <redis.call>(2) end} <redis.call>(3)",
        "redis.call(1).ok = 1 redis.call(2):len() redis.call(3)[1] = 1 x.redis.call(4)",
        "x = 1 + redis.call(1) or redis.call(2) .. redis.call(3) and not redis.call(4)",
        "repeat <redis.call>(1) until redis.call(2) while redis.call(3) do end for k in redis.call(4) do end",
        "local run = redis.call local function run(x) end other(1) -- redis.call(1)",
        "x = 'redis.call(1)' <redis.call>(')')",
    ])
    func `marks only calls whose results are dropped`(template: String) {
        let expected = template.map { $0 == "<" ? "__dropping(" : $0 == ">" ? ")" : String($0) }.joined()

        #expect(marked(template.filter { !"<>".contains($0) }) == expected)
    }

    @Test func `keeps the line numbers of any bytes`() {
        let pieces = [
            "redis", ".call", " redis.call(", "(", ")", "{", " x", "=", ",", " do ", " end ", "'", "--", "\n",
        ]
        var state: UInt64 = 79
        for _ in 0..<10_000 {
            let source = (0..<12).map { _ in
                state = state &* 6_364_136_223_846_793_005 &+ 1
                return pieces[Int(state >> 33) % pieces.count]
            }.joined()

            #expect(marked(source).utf8.count { $0 == 10 } == source.utf8.count { $0 == 10 })
        }
    }
}
