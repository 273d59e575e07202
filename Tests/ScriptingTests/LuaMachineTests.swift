// Tests both sources of Lua's memory. Servers on arm64 use LuaJIT's own heap.

import ApusProtocol
import Testing

@testable import ApusScripting

@Suite struct `A Lua machine` {
    @Test(arguments: [false, true])
    func `counts and limits its memory`(hasOwnHeap: Bool) {
        let machine = LuaMachine(hasOwnHeap: hasOwnHeap)
        func run(_ source: String) -> String? {
            defer { machine.stack.pop() }
            #expect(Array(source.utf8).withBytes { machine.compile($0, name: "=test", on: machine.stack) })
            _ = machine.run(argumentCount: 0)
            return machine.stack.bytes(at: -1)?.text
        }
        machine.byteLimit = 8 << 20

        #expect(run("kept = ('x'):rep(1e6) return #kept") == "1000000")
        #expect(run("return ('x'):rep(1e7)") == "not enough memory")
        machine.collectGarbage()
        #expect((1_000_000..<3_000_000).contains(machine.usedBytes))
    }
}

@Suite struct `The translator of source text` {
    @Test func `keeps the line numbers of any bytes`() {
        let pieces = [
            "return ", "error", "(", ")", "{", "}", "...", "function", " end ", "arg", "'", "\\", "[[", "]]", "--",
            "1e", "\n",
        ]
        var state: UInt64 = 51
        for _ in 0..<20_000 {
            var source: [UInt8] = []
            for _ in 0..<12 {
                state = state &* 6_364_136_223_846_793_005 &+ 1
                source += pieces[Int(state >> 33) % pieces.count].utf8
            }

            let translated = source.withBytes(SourceTranslator.translate)

            #expect(translated.count { $0 == 10 } == source.count { $0 == 10 })
        }
    }
}
