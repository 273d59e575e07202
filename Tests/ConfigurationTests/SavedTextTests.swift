// Configuration files in the forms that editors save, and spread over several files.

import ApusConfiguration
import Testing

private func utf16(_ text: String, littleEndian: Bool) -> [UInt8] {
    text.utf16.flatMap { unit in
        let (high, low) = (UInt8(unit >> 8), UInt8(unit & 0xFF))
        return littleEndian ? [low, high] : [high, low]
    }
}

private let lines = ["# Don't share this", "requirepass \"sésame\"", "", "maxmemory 1gb"]
private let clean = lines.joined(separator: "\n") + "\n"

private let forms: [[UInt8]] = [
    bytes(clean), bytes("\u{FEFF}" + clean), bytes("\u{FEFF}hz 10\n\u{FEFF}" + clean),
    bytes(lines.joined(separator: "\r\n")), bytes(lines.joined(separator: "\r")),
    bytes(lines.joined(separator: "\r") + "\nhz 10\n"), utf16("\u{FEFF}" + clean, littleEndian: true),
    utf16("\u{FEFF}" + clean, littleEndian: false), utf16(clean, littleEndian: true), utf16(clean, littleEndian: false),
]

@Suite struct `A file as people save it` {
    @Test(arguments: forms) func `has the values of the clean file, also after a rewrite`(file: [UInt8]) throws {
        let (configuration, warnings) = try Configuration.load(file, in: environment())
        let rewritten = configuration.rewritten(file)

        #expect(warnings == [])
        #expect(shown("requirepass", in: configuration) == "sésame")
        #expect(configuration.maxMemory == 1 << 30)
        #expect(rewritten.starts(with: bytes("# Don't")) || rewritten.starts(with: bytes("hz 10\n# Don't")))
        #expect(try shown("requirepass", in: load(text(rewritten))) == "sésame")
    }

    @Test func `keeps a CR within quotes`() throws {
        #expect(try shown("requirepass", in: load("requirepass \"a\rb\"\n")) == "a\rb")
    }

    @Test(arguments: [
        ("port 1 # note", "Hint: A comment must have a line of its own."),
        ("port\u{A0}1", "Hint: The line has a no-break space or a similar character (U+00A0)"),
        ("maxmemory “1gb”", "Hint: The line has curly quotes"), ("prot 1", "Hint: Did you mean 'port'?"),
        ("max-memory 1", "Hint: Did you mean 'maxmemory'?"), ("inclde a", "Hint: Did you mean 'include'?"),
        ("zzzzzz 1", "Bad directive"), ("port x", "argument couldn't"),
    ])
    func `is refused with the cause`(line: String, lastLine: String) {
        let error = #expect(throws: LoadingError.self) { try load(line) }

        #expect(error?.text(product: "").split(separator: "\n").last?.hasPrefix(lastLine) == true)
    }

    @Test(arguments: [
        ("maxmemory gb", "The size has a unit but no number, so it is 0."),
        ("requirepass “secret”", "Use straight quotes."), ("bind ::1 # local", "a line of its own."),
    ])
    func `causes a warning if a valid line is doubtful`(line: String, end: String) throws {
        let warnings = try Configuration.load(bytes("\n" + line), in: environment()).warnings

        #expect(warnings.map { $0.hasPrefix("Check line 2 of") && $0.hasSuffix(end) } == [true])
    }

    @Test func `never crashes the server, whatever its bytes are`() {
        var state: UInt64 = 29
        func next(_ limit: Int) -> Int {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return Int(state >> 33) % limit
        }
        let special: [UInt8] = [0, 10, 13, 34, 35, 0xFF, 0xFE, 0xD8, 0xC2, 0xA0]
        for _ in 0..<300 {
            var file = Array(forms[next(forms.count)].prefix(1 + next(120)))
            for _ in 0..<next(4) { file[next(file.count)] = special[next(special.count)] }

            #expect(SavedText.lines(of: file, hasQuotes: false).allSatisfy { !$0.contains(10) && !$0.contains(13) })
            do { _ = try Configuration.load(file, in: environment()) } catch {
                #expect(error.text(product: "").hasPrefix("\n*** FATAL"))
            }
        }
    }

    @Test func `may have the directives of earlier versions`() throws {
        var fourCores = environment()
        fourCores.processorCount = 4

        let loaded = try Configuration.load(bytes("shards 0\nwakeup-gathering-usec 0"), in: fourCores)

        #expect(loaded.configuration.workerCount == 4)
    }
}

@Suite struct `A rewritten file with includes` {
    private let files = ["/a": "maxmemory 1gb\nhz 20\nsave 60 1\nuser ann on\nuser bob on\n"]

    @Test(arguments: ["include /a\n", "hz 5\nsave 1 1\nuser cy on\ninclude /a\n", "include /a\nhz 5\nuser cy on\n"])
    func `starts the server with the same settings`(file: String) throws {
        var configuration = try load(file, files: files)
        (configuration.maxMemory, configuration.hz) = (0, 30)
        let users = [bytes("ann off"), bytes("cy on")]

        let rewritten = configuration.rewritten(bytes(file), users: users)
        let restarted = try load(text(rewritten), files: files)

        for name in ["maxmemory", "hz", "save"] {
            #expect(shown(name, in: restarted) == shown(name, in: configuration))
        }
        #expect(restarted.users.map { $0.map(text) } == [["ann", "off"], ["cy", "on"], ["bob", "off"]])
        #expect(text(configuration.rewritten(rewritten, users: users)) == text(rewritten))
    }
}
