// Tests the rates and number formats of INFO, the replacement of files, and the lock on nodes.conf.

import Testing

@testable import ApusServer
@testable import ApusStorage
@testable import ApusSystem

@Suite struct `A rate` {
    @Test func `is the mean of the last sixteen samples`() {
        var rate = Rate()
        for tenth in 0...32 { rate.note(Int64(tenth) * 100, at: Int64(tenth) * 100) }

        #expect(rate.perSecond == 1000)
    }
}

@Suite struct `A readable number` {
    @Test(arguments: [(0, "0B"), (1023, "1023B"), (1024, "1.00K"), (1_572_864, "1.50M"), (5 << 40, "5.00T")])
    func `has the same unit as in Redis`(byteCount: Int, text: String) {
        #expect(human(byteCount) == text)
    }

    @Test(arguments: [(0.005, "0.01"), (-1.5, "-1.50"), (2.0, "2.00"), (.infinity, "0")] as [(Double, String)])
    func `has two decimals`(number: Double, text: String) {
        #expect(decimal(number) == text)
    }

    @Test(
        arguments: [
            (0, "0.000000"), (0.000_001, "0.000001"), (0.000_01, "0.000010"), (3.1, "3.100000"),
            (9.999_999_9, "10.000000"), (.nan, "0"),
        ] as [(Double, String)]
    )
    func `keeps the zeros after its point`(number: Double, text: String) {
        #expect(decimal(number, 6) == text)
    }
}

@Suite struct `A file` {
    @Test func `is replaced as a whole`() throws {
        let path = "/tmp/apus-file-test-\(UInt64.random(in: .min ... .max))"
        defer { Files.remove(path) }

        try Files.replace(path, with: Array("one".utf8))
        try Files.replace(path, with: Array("two".utf8), syncing: false)

        #expect(Files.read(path) == Array("two".utf8))
    }

    @Test func `that cannot be written causes an error`() {
        #expect(throws: SystemError.self) { try Files.replace("/proc/no/such/folder", with: [1]) }
    }

    @Test func `of nodes is locked for one process, even after it was replaced`() throws {
        let path = "/tmp/apus-nodes-test-\(UInt64.random(in: .min ... .max))"
        defer { Files.remove(path) }
        let first = try #require(try NodesFile(path: path, Lifecycle { _ in }, Log()))

        #expect(try NodesFile(path: path, Lifecycle { _ in }, Log()) == nil)
        _ = try first.load()
        first.write(Array("x".utf8))
        first.sync()
        #expect(try NodesFile(path: path, Lifecycle { _ in }, Log()) == nil)
    }

    @Test(arguments: [false, true])
    func `of nodes has the saved text at once, and no draft with an older one`(hasDraft: Bool) throws {
        let path = "/tmp/apus-nodes-test-\(UInt64.random(in: .min ... .max))"
        defer { Files.remove(path) }
        let file = try #require(try NodesFile(path: path, Lifecycle { _ in }, Log()))
        _ = try file.load()

        for vote in 1...5 {
            if hasDraft { file.write(Array("slots".utf8)) }
            file.save(Array("vote \(vote)".utf8))

            #expect(Files.read(path) == Array("vote \(vote)".utf8))
            #expect(Files.expand(path + "*") == [path])
            #expect(try NodesFile(path: path, Lifecycle { _ in }, Log()) == nil)
        }
        file.closeReplacedFiles()
        #expect(try NodesFile(path: path, Lifecycle { _ in }, Log()) == nil)
    }
}
