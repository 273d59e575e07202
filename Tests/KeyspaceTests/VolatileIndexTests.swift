// Tests the index of the chains with expiries against a plain set.

import ApusProtocol
import Testing

@testable import ApusKeyspace

@Suite struct `The index of volatile chains` {
    @Test(arguments: [1024, 4096, 32_768], [2, 100])
    func `finds the next member like a set`(chainCount: Int, memberCount: Int) throws {
        let memory = Memory()
        let array = BucketArray(count: chainCount, memory: memory)
        let index = try #require(array.volatileIndex)
        var (random, members) = (SplitMix(state: UInt64(chainCount + memberCount)), Set<Int>())
        let edges = [0, 63, 64, 4095, 4096, chainCount - 1].filter { $0 < chainCount }
        func anyChain() -> Int {
            Bool.random(using: &random)
                ? edges[.random(in: edges.indices, using: &random)] : .random(in: 0..<chainCount, using: &random)
        }

        for _ in 0..<1000 {
            let (added, start) = (anyChain(), anyChain())
            index.insert(added)
            members.insert(added)
            let removed = members.count > memberCount ? members.sorted().randomElement(using: &random) : nil
            index.remove(removed ?? start)
            members.remove(removed ?? start)

            #expect(index.first(after: start) == members.filter { $0 > start }.min())
        }

        array.free(passed: 0, memory: memory)
        #expect(memory.usedBytes == 0)
        memory.dispose()
    }
}
