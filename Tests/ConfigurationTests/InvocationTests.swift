// Tests how the server's command line becomes lines of a configuration file.

import ApusConfiguration
import Testing

@Suite struct `A command line` {
    /// Command lines, and the configuration lines that Redis 7.0 makes of them, as its error messages show.
    @Test(arguments: [
        (["--timeout", "5"], #"timeout "5""#),
        (["--timeout 5"], "timeout 5"),
        (["--timeout 5 --loglevel verbose"], "timeout 5 --loglevel verbose"),
        (["--timeout", "--loglevel", "verbose"], #"timeout "--loglevel" "verbose""#),
        (["--timeout", "5", "--loglevel"], "timeout \"5\"\nloglevel"),
        (["--requirepass", "--abc"], #"requirepass "--abc""#),
        (["--requirepass", "--abc", "--def"], "requirepass \"--abc\"\ndef"),
        (["--requirepass", "--"], #"requirepass "--""#),
        (["--requirepass", "a\\nb\nc\u{1}"], #"requirepass "a\\nb\nc\x01""#),
        (["--requirepass", "a\"b"], #"requirepass "a\"b""#),
        (["--port", "6379", "6380"], #"port "6379" "6380""#),
        (["--port"], "port"),
        (["--masteruser a", "b"], #"masteruser a "b""#),
        (["--masteruser a", "--timeout", "5"], "masteruser a\ntimeout \"5\""),
        (["--save"], #"save """#),
        (["--save", "--timeout", "5"], "save \"\"\ntimeout \"5\""),
        (["--save", "900", "1", "--save", "300", "10"], "save \"900\" \"1\"\nsave \"300\" \"10\""),
        (["--save", "--", "--timeout", "4"], "save \"\"\n \"--timeout\" \"4\""),
        (["--", "5"], #""5""#),
        (["---masteruser", "a"], #"-masteruser "a""#),
        (["c.conf", "loglevel", "verbose", "--maxmemory '700mb'"], "\"loglevel\" \"verbose\"\nmaxmemory '700mb'"),
        (["c.conf", "loglevel", "--timeout", "5"], "\"loglevel\"\ntimeout \"5\""),
        (["-x"], #""-x""#),
    ])
    func `becomes the same lines as in Redis 7.0`(arguments: [String], lines: String) throws {
        let sources = try sources(of: arguments)

        #expect(
            text(sources.options).split(separator: "\n").map { $0.trimmed }
                == lines.split(separator: "\n").map { $0.trimmed }
        )
    }

    @Test(
        arguments: [
            ([], nil, false), (["a.conf"], "a.conf", false), (["-"], nil, true), (["a.conf", "-"], "a.conf", true),
            (["--port", "1", "-"], nil, true), (["-", "--port", "1"], nil, true), (["--port", "1"], nil, false),
        ] as [([String], String?, Bool)]
    )
    func `names a file, standard input, both or neither`(arguments: [String], file: String?, readsInput: Bool) throws {
        let sources = try sources(of: arguments)

        #expect(sources.file == file)
        #expect(sources.readsStandardInput == readsInput)
    }

    @Test func `can have a hyphen for standard input only at its start or end`() throws {
        #expect(try text(sources(of: ["--timeout", "x", "-", "-"]).options).trimmed == #"timeout "x" "-""#)
        #expect(try text(sources(of: ["c.conf", "-", "--timeout", "x"]).options).contains(#""-""#))
    }

    @Test func `asks for the version or for help only if it has no other arguments`() throws {
        #expect(Invocation(arguments: [bytes("--version")]) == .version)
        #expect(Invocation(arguments: [bytes("-v")]) == .version)
        #expect(Invocation(arguments: [bytes("--help")]) == .help)
        #expect(Invocation(arguments: [bytes("-h")]) == .help)
        _ = try sources(of: ["--version", "x"])
    }

    @Test(arguments: [
        ("hz 1\nhz x", "", "file, at line 2 of a.conf"), ("hz 1", "hz x", "file, at line 1 of standard input"),
        ("hz 1", "hz 2", "configuration, at option 2 of the command line"),
    ])
    func `has errors that name their place`(file: String, input: String, place: String) throws {
        let parts = try sources(of: ["a.conf", "--hz", "3", "--timeout", "x"])
            .parts(file: bytes(file), standardInput: bytes(input))

        let error = #expect(throws: LoadingError.self) { try Configuration.load(parts, in: environment()) }

        #expect(error?.text(product: "").split(separator: "\n")[1].hasSuffix(place) == true)
    }

    @Test func `overrides the file, but adds to its save lines`() throws {
        let sources = try sources(of: ["--timeout", "5", "--save", "300", "10"])
        let parts = sources.parts(file: bytes("timeout 7\nsave 900 1\n"), standardInput: [])

        let configuration = try Configuration.load(parts, in: environment()).configuration

        #expect(configuration.timeoutSeconds == 5)
        #expect(shown("save", in: configuration) == "900 1 300 10")
    }

    private func sources(of arguments: [String]) throws -> Invocation.Sources {
        guard case .run(let sources) = Invocation(arguments: arguments.map { bytes($0) }) else {
            throw Refusal("not a run of the server")
        }
        return sources
    }
}

extension StringProtocol {
    fileprivate var trimmed: String {
        String(drop { $0 == " " }.reversed().drop { $0 == " " }.reversed())
    }
}
