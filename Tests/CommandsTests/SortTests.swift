// Tests SORT: its order against Swift's `sorted`, its patterns, and its errors, whose texts are those of Valkey 9.1.

import ApusProtocol
import Testing

@testable import ApusCommands

@Suite struct `SORT` {
    private func array(_ elements: [[UInt8]]) -> String {
        (["*\(elements.count)"] + elements.flatMap { ["$\($0.count)", String(decoding: $0, as: UTF8.self)] })
            .joined(separator: " ")
    }

    private func words(_ line: String) -> [[UInt8]] { line.split(separator: " ").map { Array($0.utf8) } }

    @Test(arguments: 0..<20)
    func `returns any range of the sorted elements`(seed: UInt64) {
        var random = Seeded(state: seed)
        let subject = Subject(partitions: seed % 2 == 0 ? 1 : 4)
        let count = [1, 5, 40, 3000].randomElement(using: &random) ?? 1
        let numbers = (0..<count).map { _ in Int.random(in: -500...500, using: &random) }
        let texts = numbers.map { Array("\($0)".utf8) }
        subject.run(words("RPUSH l") + texts)

        for _ in 0..<20 {
            let start = Int.random(in: 0...count, using: &random)
            let length = Int.random(in: 0...count, using: &random)
            let (isAlphabetic, isDescending) = (Bool.random(using: &random), Bool.random(using: &random))
            let ordered =
                isAlphabetic
                ? texts.sorted { $0.lexicographicallyPrecedes($1) } : numbers.sorted().map { Array("\($0)".utf8) }
            let expected = (isDescending ? ordered.reversed() : ordered).dropFirst(start).prefix(length)
            let options = (isAlphabetic ? " ALPHA" : "") + (isDescending ? " DESC" : "")

            #expect(
                subject.run("SORT l LIMIT \(start) \(length)" + options) == array(Array(expected)),
                "seed \(seed): LIMIT \(start) \(length)\(options)"
            )
        }
    }

    @Test(arguments: [1, 4])
    func `finds the keys of its patterns in any partition`(partitions: Int) {
        let subject = Subject(partitions: partitions)
        subject.run("RPUSH l 1 2 3 4")
        subject.run("MSET w_1 30 w_2 20 w_3 10 name_1 one name_3 three")

        #expect(subject.run("SORT l BY w_*") == "*4 $1 4 $1 3 $1 2 $1 1")  // A missing weight counts as zero.
        #expect(subject.run("SORT l BY w_* GET name_* LIMIT 1 3") == "*3 $5 three $-1 $3 one")
        #expect(subject.run("SORT l BY w_* GET # GET w_* LIMIT 0 2") == "*4 $1 4 $-1 $1 3 $2 10")
        #expect(subject.run("SORT l BY w_* GET name_* STORE d") == ":4")
        #expect(subject.run("LRANGE d 0 -1") == "*4 $0  $5 three $0  $3 one")
    }

    @Test func `compares all bytes if the first eight are equal, and sorts missing values first`() {
        let subject = Subject()
        subject.run("RPUSH l a b c d")
        subject.run("MSET w_a 12345678z w_b 12345678 w_c 12345678a")

        #expect(subject.run("SORT l BY w_* ALPHA") == "*4 $1 d $1 b $1 c $1 a")
        #expect(subject.run("SORT l BY w_* ALPHA DESC") == "*4 $1 a $1 c $1 b $1 d")
    }

    @Test func `skips sorting if the BY pattern has no star, except for a set with STORE`() {
        let subject = Subject()
        subject.run("RPUSH l c a b")
        subject.run("ZADD z 2 x 1 y 3 w")
        subject.run("SADD s c a b")

        #expect(subject.run("SORT l BY nosort") == "*3 $1 c $1 a $1 b")
        #expect(subject.run("SORT l BY nosort DESC LIMIT 0 2") == "*2 $1 b $1 a")
        #expect(subject.run("SORT z BY nosort LIMIT 1 2") == "*2 $1 x $1 w")
        #expect(subject.run("SORT z BY nosort DESC LIMIT 0 1") == "*1 $1 w")
        #expect(subject.run("SORT s BY nosort STORE d") == ":3")
        #expect(subject.run("LRANGE d 0 -1") == "*3 $1 a $1 b $1 c")
    }

    @Test(arguments: [
        ("SORT l", "-ERR One or more scores can't be converted into double"),
        ("SORT l LIMIT 1", "-ERR syntax error"),
        ("SORT l LIMIT 1 x", "-ERR value is not an integer or out of range"),
        ("SORT l GET", "-ERR syntax error"),
        ("SORT_RO l STORE d", "-ERR syntax error"),
        ("SORT text", "-WRONGTYPE Operation against a key holding the wrong kind of value"),
        ("SORT text FOO", "-ERR syntax error"),
    ])
    func `refuses invalid arguments and values`(line: String, expected: String) {
        let subject = Subject()
        subject.run("RPUSH l 1 one")
        subject.run("SET text x")

        #expect(subject.run(line) == expected)
    }

    /// The sorted key has the same name as the pattern. So the pattern would be allowed if it was hashed like a key.
    @Test(arguments: ["{}x}*", "x{}}y?"])
    func `in a cluster ignores braces after an empty hash tag`(pattern: String) {
        let subject = Subject(partitions: 2, inCluster: true)

        #expect(
            subject.run("SORT \(pattern) GET \(pattern)")
                == "-ERR GET option of SORT denied in Cluster mode when keys formed by the pattern may be in different slots."
        )
    }

    @Test(arguments: [
        ("BY {a}w*", true), ("BY x{a}*", true), ("BY nosort", true), ("GET #", true), ("GET {a}x", true),
        ("GET x{a}[*", true), ("BY w*", false), ("BY *{a}", false), ("BY {a*}", false), ("GET x", false),
        ("GET ?{a}*", false), ("GET {}a*", false), ("GET {{a}*", false),
    ])
    func `in a cluster allows only patterns in the slot of its key`(options: String, isAllowed: Bool) {
        let subject = Subject(partitions: 2, inCluster: true)
        subject.run("RPUSH {a}l 1")

        let reply = subject.run("SORT {a}l " + options)

        #expect(
            reply.hasSuffix("denied in Cluster mode when keys formed by the pattern may be in different slots.")
                != isAllowed,
            "\(reply)"
        )
    }

    @Test func `reports the keys that it has changed`() {
        let subject = Subject()
        subject.run("RPUSH l 2 1")

        #expect(subject.changes(by: "SORT l STORE d") == ["d"])
        #expect(subject.changes(by: "SORT none STORE d") == ["d"])
        #expect(subject.changes(by: "SORT none STORE d") == [])
        #expect(subject.changes(by: "SORT l") == [])
    }
}
