// Compares arrays with a dictionary, while copies of them must keep their contents.

import ApusCluster
import ApusKeyspace
import ApusProtocol
import Testing

@testable import ApusArrays

@Suite struct `A sparse array` {
    private func contents(of array: SparseArray, in range: IndexRange = .all) -> [(UInt64, [UInt8])] {
        var found: [(UInt64, [UInt8])] = []
        array.visit(range) { index, value in
            found.append((index, value.array))
            return true
        }
        return found
    }

    @Test(arguments: 0..<6 as Range<UInt64>)
    func `behaves like a dictionary`(seed: UInt64) {
        var random = SeededGenerator(seed: seed)
        func index() -> UInt64 {
            let bases: [UInt64] = [0, 0, 4000, 1 << 24, 1 << 60, IndexRange.greatestIndex - 199]
            return bases[Int.random(in: 0...Int(seed), using: &random)] + .random(in: 0..<200, using: &random)
        }
        var (array, model) = (SparseArray(), [UInt64: [UInt8]]())
        var copies: [(SparseArray, [UInt64: [UInt8]])] = []
        for step in 0..<3000 {
            let place = index()
            if step % 10 > 2 {
                let value = [UInt8](repeating: UInt8(step % 256), count: [0, 1, 9, 255, 256, 700][step % 6])
                value.withBytes { array.set(place, to: $0) }
                model[place] = value
            } else {
                let range = IndexRange(place, step % 200 == 0 ? index() : place)
                array.remove(range)
                model = model.filter { !(range.lower...range.upper).contains($0.key) }
            }
            if step % 100 == 0 { copies.append((array, model)) }
        }

        for (array, model) in copies + [(array, model)] {
            array.checkInvariants()
            let range = IndexRange(index(), index())
            let expected = model.keys.filter((range.lower...range.upper).contains).sorted()
            #expect(contents(of: array, in: range).map(\.0) == (range.isDescending ? expected.reversed() : expected))
            #expect(Dictionary(uniqueKeysWithValues: contents(of: array)) == model)
            #expect(array.count == model.count && array.length == model.keys.max().map { $0 + 1 } ?? 0)
        }
    }

    @Test func `is freed in slices`() {
        var array = SparseArray()
        for index in 0..<100 as Range<UInt64> { [1].withBytes { array.set(index << 12, to: $0) } }

        var sliceCount = 1
        while case var budget = 640, !array.freeSlice(budget: &budget) { sliceCount += 1 }

        #expect(sliceCount == 10 && array.usedBytes == 0)
    }
}
