// Tests lists of arguments, borrowed and owned, and the copying of bytes.

import Testing

@testable import ApusProtocol

@Suite struct `Arguments` {
    @Test func `do not change while their vector grows`() {
        let words = (0..<100).map { Array("word \($0)".utf8) }
        let owned = OwnedArguments(words)
        let vector = ArgumentVector(capacity: 1)

        for index in 0..<words.count { vector.append(owned.arguments[index]) }

        #expect(vector.count == 100)
        #expect(vector.slice(from: 0, count: 100).arrays == words)
        #expect(vector.slice(from: 40, count: 2).arrays == Array(words[40..<42]))
    }

    @Test func `are removed when the vector is truncated`() {
        let owned = OwnedArguments([[1], [2], [3]])
        let vector = ArgumentVector()
        for index in 0..<3 { vector.append(owned.arguments[index]) }

        vector.truncate(to: 1)
        vector.append(owned.arguments[2])

        #expect(vector.slice(from: 0, count: 2).arrays == [[1], [3]])
    }

    @Test func `can be taken from any index on, even from the end`() {
        let owned = OwnedArguments([[1], [], [3]])

        #expect(owned.arguments.from(1).arrays == [[], [3]])
        #expect(owned.arguments.from(3).count == 0)
    }
}

@Suite struct `Owned arguments` {
    @Test func `remain valid after the original is freed`() {
        let copy: OwnedArguments
        do {
            let source = OwnedArguments([Array("SET".utf8), [], Array("value".utf8)])
            copy = OwnedArguments(copying: source.arguments)
        }

        #expect(copy.arguments.arrays == [Array("SET".utf8), [], Array("value".utf8)])
        #expect(copy.byteCount == 8)
    }

    @Test func `can be empty`() {
        let none = OwnedArguments([])

        #expect(none.arguments.count == 0)
        #expect(none.byteCount == 0)
    }
}

@Suite struct `Borrowed bytes` {
    @Test func `are copied completely at every length, and nothing after them is changed`() {
        for count in 0...64 {
            let source = (0..<count).map { UInt8($0 + 1) }
            var target = [UInt8](repeating: 0xEE, count: count + 8)

            source.withBytes { bytes in
                unsafe target.withUnsafeMutableBytes { unsafe bytes.copy(to: $0.baseAddress.unsafelyUnwrapped) }
            }

            #expect(target == source + [UInt8](repeating: 0xEE, count: 8))
        }
    }
}
