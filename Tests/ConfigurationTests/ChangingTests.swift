// Tests CONFIG SET and CONFIG GET.

import ApusConfiguration
import Testing

@Suite struct `CONFIG SET` {
    /// `Int64.max` is accepted, as in Redis 7.0. Apus stores a smaller value, so that adding a time or converting the
    /// unit cannot overflow.
    @Test(arguments: [
        ("latency-monitor-threshold", "3155760000000"), ("slowlog-log-slower-than", "3155760000000000"),
        ("cluster-node-timeout", "3155760000000"), ("cluster-ping-interval", "3155760000000"),
        ("proto-max-bulk-len", "281474976710656"), ("client-query-buffer-limit", "281474976710656"),
        ("cluster-heartbeat-bandwidth", "281474976710656"), ("cluster-link-sendbuf-limit", "281474976710656"),
        ("maxmemory", "281474976710656"), ("maxmemory-clients", "281474976710656"),
        ("active-defrag-ignore-bytes", "281474976710656"),
    ])
    func `limits the greatest numbers, so that calculations cannot overflow`(name: String, stored: String) throws {
        var configuration = Configuration()
        let pair = (name: bytes(name), value: bytes("9223372036854775807"))

        try configuration.change([pair], allowsProtected: false) { _, _, _ in }

        #expect(shown(name, in: configuration) == stored)
    }

    @Test func `limits the greatest output limits, so that calculations cannot overflow`() throws {
        var configuration = Configuration()
        let limits = "normal 9223372036854775807 9223372036854775807 9223372036854775807"

        try configuration.change(
            [(name: bytes("client-output-buffer-limit"), value: bytes(limits))],
            allowsProtected: false
        ) { _, _, _ in }

        let limit = configuration.clientOutputBufferLimits[.normal]
        #expect(limit == OutputBufferLimit(hardBytes: 1 << 48, softBytes: 1 << 48, softSeconds: 3_155_760_000))
    }

    /// The arguments of CONFIG SET, and the expected error.
    @Test(arguments: [
        (["nope", "1"], "Unknown option or number of arguments for CONFIG SET - 'nope'"),
        (["timeout", "5", "nope", "1"], "Unknown option or number of arguments for CONFIG SET - 'nope'"),
        (["user", "x"], "Unknown option or number of arguments for CONFIG SET - 'user'"),
        (["include", "x"], "Unknown option or number of arguments for CONFIG SET - 'include'"),
        (
            ["list-max-ziplist-entries", "1"],
            "Unknown option or number of arguments for CONFIG SET - 'list-max-ziplist-entries'"
        ),
        (["timeout", "5", "timeout", "6"], failed("timeout", "duplicate parameter")),
        (
            ["nope", "1", "timeout", "5", "timeout", "6"],
            "Unknown option or number of arguments for CONFIG SET - 'nope'"
        ),
        (["timeout", "5", "port", "x"], failed("port", "argument couldn't be parsed into an integer")),
        (["timeout", "5", "daemonize", "yes"], failed("daemonize", "can't set immutable config")),
        (["daemonize", "yes", "nope", "1"], failed("daemonize", "can't set immutable config")),
        (["enable-protected-configs", "yes"], failed("enable-protected-configs", "can't set immutable config")),
        (["replicaof", "1 2"], failed("replicaof", "can't set immutable config")),
        (["dir", "/tmp"], failed("dir", "can't set protected config")),
        (["dir", "/tmp", "nope", "1"], failed("dir", "can't set protected config")),
        (["dbfilename", "a/b"], failed("dbfilename", "can't set protected config")),
        (["save", "900"], failed("save", "Invalid save parameters")),
        (["save", "0 1"], failed("save", "Invalid save parameters")),
        (["save", "5 6 "], failed("save", "Invalid save parameters")),
        (["save", "\"5 6\""], failed("save", "Invalid save parameters")),
        (["save", "1 2 3"], failed("save", "Invalid save parameters")),
        (["save", " "], failed("save", "Invalid save parameters")),
        (
            ["client-output-buffer-limit", "normal 1 2 3 foo 1 1 1"],
            failed("client-output-buffer-limit", "Invalid client class specified in buffer limit configuration.")
        ),
        (
            ["client-output-buffer-limit", "normal  1 2 3"],
            failed("client-output-buffer-limit", "Wrong number of arguments in buffer limit configuration.")
        ),
        (["oom-score-adj-values", "1 2"], failed("oom-score-adj-values", "wrong number of arguments")),
        (
            ["shutdown-on-sigint", "nosave save"],
            failed("shutdown-on-sigint", "shutdown options SAVE and NOSAVE can't be used simultaneously")
        ),
        (
            ["shutdown-on-sigint", ""],
            failed(
                "shutdown-on-sigint",
                "argument(s) must be one of the following: default, save, nosave, now, force, safe, failover"
            )
        ),
        (
            ["SLAVE-priority", "x", "timeout", "y"],
            failed("SLAVE-priority", "argument couldn't be parsed into an integer")
        ),
        (["maxmemory", "5 kb"], failed("maxmemory", "argument must be a memory value")),
        (["maxmemory-clients", "05%"], failed("maxmemory-clients", "argument must be a memory or percent value")),
        (
            ["latency-tracking-info-percentiles", "-1"],
            failed(
                "latency-tracking-info-percentiles",
                "latency-tracking-info-percentiles parameters should sit between [0.0,100.0]"
            )
        ),
        (
            ["latency-tracking-info-percentiles", "50  60"],
            failed("latency-tracking-info-percentiles", "Invalid latency-tracking-info-percentiles parameters")
        ),
    ])
    func `fails with the errors of Redis 7.0, and changes nothing`(arguments: [String], message: String) {
        var configuration = Configuration()

        let error = #expect(throws: ChangeError.self) { try change(&configuration, arguments) }

        #expect(error.map { text($0.text) } == message)
        #expect(everything(configuration) == everything(Configuration()))
    }

    @Test(arguments: [
        ("save", "900 1", "900 1"), ("save", "", ""), ("save", "10 0", "10 0"), ("TIMEOUT", "7", "7"),
        (
            "client-output-buffer-limit", "normal 1 2 3 normal 4 5 6",
            "normal 4 5 6 slave 268435456 67108864 60 pubsub 33554432 8388608 60"
        ),
        ("client-output-buffer-limit", "", "normal 0 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60"),
        ("notify-keyspace-events", "KEg$lshzxetdAm", "AKEm"),
        ("latency-tracking-info-percentiles", "50.5 20", "50.5 20"),
        ("shutdown-on-sigint", "save now", "save now"), ("bind", "", ""), ("hash-max-listpack-value", "1k", "1000"),
    ])
    func `stores the same values as Redis 7.0`(name: String, value: String, expected: String) throws {
        var configuration = Configuration()

        try change(&configuration, [name, value])

        #expect(shown(name.lowercased(), in: configuration) == expected)
    }

    @Test func `accepts a directive together with its alias, and uses the later value`() throws {
        var configuration = Configuration()

        try change(&configuration, ["hash-max-ziplist-entries", "1", "hash-max-listpack-entries", "2"])

        #expect(shown("hash-max-ziplist-entries", in: configuration) == "2")
    }

    @Test func `changes protected directives if this is allowed`() throws {
        var configuration = Configuration()

        try change(&configuration, ["dbfilename", "x.rdb"], allowsProtected: true)

        #expect(shown("dbfilename", in: configuration) == "x.rdb")
    }

    @Test func `reports all changes to the server in one call, and accepts its corrections`() throws {
        var configuration = Configuration()
        var reported: [[String]] = []

        try configuration.change(
            pairs(["timeout", "5", "port", "6379", "dir", "x"]),
            allowsProtected: true
        ) { old, new, changed in
            #expect(old.timeoutSeconds == 0)
            reported.append(changed.map(\.name))
            new.directory = "/start/x"
        }

        #expect(reported == [["timeout", "dir"]])
        #expect(configuration.timeoutSeconds == 5)
        #expect(configuration.directory == "/start/x")
    }

    @Test(arguments: [
        (["hz", "10"], true), (["HZ", "10", "maxmemory", "0"], true), (["slave-priority", "100"], true),
        (["hz", "11"], false), (["hz", "10", "maxmemory", "1"], false), (["repl-backlog-size", "10mb"], true),
        (["tls-cert-file", ""], false), (["rdb-min-version", "10"], false), (["save", "3600 1"], false),
        (["save", "3600 1 300 100 60 10000"], true),
        (["latency-tracking-info-percentiles", "50.0000001 99 99.9"], false),
    ])
    func `is skipped only if it repeats values and has no other effect`(arguments: [String], isSkipped: Bool) throws {
        var (configuration, isApplied) = (Configuration(), false)

        let isChanged = try configuration.change(pairs(arguments), allowsProtected: false) { _, _, _ in isApplied = true
        }

        #expect(isChanged == !isSkipped)
        #expect(isApplied == !isSkipped)
    }

    @Test(arguments: [
        ["hz", "10", "HZ", "10"], ["databases", "16"], ["dbfilename", "dump.rdb"], ["hz", "10", "timeout", "x"],
        ["hz", "11", "maxmemory", "1", "timeout", "x"],
    ])
    func `is refused as a whole, whether other values are new or repeated`(arguments: [String]) {
        var configuration = Configuration()

        #expect(throws: ChangeError.self) { try change(&configuration, arguments) }

        #expect(everything(configuration) == everything(Configuration()))
    }

    @Test func `lets an alias restore the value that its directive has replaced`() throws {
        var configuration = Configuration()

        try change(&configuration, ["replica-priority", "1", "slave-priority", "100"])

        #expect(shown("replica-priority", in: configuration) == "100")
    }

    @Test func `replaces a value by the rounded one that CONFIG GET shows`() throws {
        let name = "latency-tracking-info-percentiles"
        var configuration = Configuration()
        try change(&configuration, [name, "99.9999999"])

        #expect(shown(name, in: configuration) == "100")
        #expect(try change(&configuration, [name, "100"]))
        #expect(try !change(&configuration, [name, "100"]))
    }

    @Test(arguments: 0..<10)
    func `gives a directive the same value, whatever value it had before`(seed: UInt64) {
        var random = SeededGenerator(seed: seed)
        let samples = ["0", "1", "17", "yes", "no", "1gb", "5%", "100 2", "a b", "always", "KEA", "2 3 4", "99.5", ""]
        var count = 0
        for name in Directive.all.map(\.name) {
            var (fresh, used) = (Configuration(), Configuration())
            let values = samples.shuffled(using: &random).filter { (try? change(&used, [name, $0])) != nil }
            guard let last = values.last else { continue }
            count += 1

            #expect((try? change(&fresh, [name, last])) != nil)
            #expect(shown(name, in: used) == shown(name, in: fresh), "\(name) after \(values)")
        }
        #expect(count > 200)
    }

    @Test func `is undone if the server cannot apply a value`() {
        var configuration = Configuration()
        var binds: [[String]] = []

        let error = #expect(throws: ChangeError.self) {
            try configuration.change(
                pairs(["timeout", "5", "BIND", "1.2.3.4"]),
                allowsProtected: false
            ) { (_, new, _) throws(ApplyError) in
                binds.append(new.binds)
                if new.binds == ["1.2.3.4"] {
                    throw ApplyError(directive: "bind", reason: "Failed to bind to specified addresses.")
                }
            }
        }

        #expect(error.map { text($0.text) } == failed("BIND", "Failed to bind to specified addresses."))
        #expect(binds == [["1.2.3.4"], ["*", "-::*"]])
        #expect(everything(configuration) == everything(Configuration()))
    }
}

@Suite struct `CONFIG GET` {
    @Test func `finds each directive once, and returns its name as requested`() {
        let found = Configuration().values(
            matching: ["m[ai]*emory", "TIMEOUT", "timeout", "slave-prio*", "nope"].map(bytes)
        )

        #expect(found.map { text($0.name) } == ["TIMEOUT", "maxmemory", "slave-priority"])
        #expect(found.map { text($0.value) } == ["0", "0", "100"])
    }

    @Test func `ignores case in patterns`() {
        let found = Configuration().values(matching: [bytes("LOG*")]).map { text($0.name) }

        #expect(found == ["loglevel", "logfile", "log-format", "log-timestamp-format"])
    }

    @Test func `returns aliases in addition to the names`() {
        let names = Configuration().values(matching: [bytes("*")]).map { text($0.name) }

        #expect(names.contains("slaveof"))
        #expect(names.contains("replicaof"))
        #expect(Set(names).count == names.count)
    }
}

private func failed(_ name: String, _ reason: String) -> String {
    "CONFIG SET failed (possibly related to argument '\(name)') - \(reason)"
}

private func pairs(_ arguments: [String]) -> [(name: [UInt8], value: [UInt8])] {
    stride(from: 0, to: arguments.count, by: 2).map { (bytes(arguments[$0]), bytes(arguments[$0 + 1])) }
}

@discardableResult
private func change(
    _ configuration: inout Configuration,
    _ arguments: [String],
    allowsProtected: Bool = false
) throws(ChangeError) -> Bool {
    try configuration.change(pairs(arguments), allowsProtected: allowsProtected) { _, _, _ in }
}

/// Returns all values, to compare two configurations.
private func everything(_ configuration: Configuration) -> [String] {
    Directive.all.map { $0.name + " " + (shown($0.name, in: configuration) ?? "") }
}
