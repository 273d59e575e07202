// TIME, LOLWUT, SHUTDOWN and MEMORY.

internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusKeyspace
internal import ApusMetrics
internal import ApusProtocol
internal import ApusServer
internal import ApusSystem
internal import CApusSystem

enum ServerCommands {
    static let all = [time, lolwut, shutdown, memory]

    static let time = Command(
        "time",
        "Returns the server's time in seconds and microseconds.",
        arity: .exactly(1),
        flags: [.loading, .stale, .fast],
        traits: .usesClock,
        group: .server,
        since: "2.6.0",
        tips: ["nondeterministic_output"],
        scope: .nothing
    ) { call throws(CommandError) in
        let now = call.executor.timeForClient()
        call.reply.array(2)
        call.reply.bulk(now / 1_000_000)
        call.reply.bulk(now % 1_000_000)
    }

    static let lolwut = Command(
        "lolwut",
        "Draws a flock of birds and shows the version.",
        arity: .atLeast(1),
        flags: [.readonly, .fast],
        group: .server,
        since: "5.0.0",
        complexity: "",
        scope: .nothing,
        syntax: "[VERSION <version:integer>]"
    ) { call throws(CommandError) in
        var (width, height) = (60, 12)
        if call.arguments.count > 2, call.arguments[1].isWord("VERSION") {
            _ = try call.integer(2)
        } else {
            if call.arguments.count > 1 { width = Int(min(max(try call.integer(1), 10), 200)) }
            if call.arguments.count > 2 { height = Int(min(max(try call.integer(2), 4), 60)) }
        }
        var generator = SystemRandomNumberGenerator()
        let sky = Flock.drawing(width: width, height: height, using: &generator)
        call.reply.verbatim(
            "\(sky)\nRedis ver. \(call.configuration.compatibleVersion.text) (\(Product.name) \(Product.version))\n"
        )
    }

    static let shutdown = Command(
        "shutdown",
        "Stops the server.",
        arity: .atLeast(1),
        flags: [.admin, .noscript, .loading, .stale, .noMulti, .allowBusy],
        group: .server,
        since: "1.0.0",
        history: ["7.0.0": "Takes `NOW`, `FORCE` and `ABORT`.", "9.0.0": "Takes `SAFE` and `FAILOVER`."],
        complexity: "O(N) when saving, where N is the number of keys in all databases; otherwise O(1)",
        scope: .allValues,
        syntax: """
            [abort-selector(save-selector-block{[save-selector(NOSAVE | SAVE)] [NOW@7.0.0] [FORCE@7.0.0] [SAFE@9.0.0]
            [FAILOVER@9.0.0]} | ABORT@7.0.0)]
            """
    ) { call throws(CommandError) in
        var (options, aborts): (ShutdownOptions, Bool) = ([], false)
        for index in 1..<call.arguments.count {
            let word = call.arguments[index]
            if word.isWord("SAVE") {
                options.insert(.save)
            } else if word.isWord("NOSAVE") {
                options.insert(.noSave)
            } else if word.isWord("ABORT") {
                aborts = true
            } else if word.isWord("NOW") {
                options.insert(.now)
            } else if word.isWord("FORCE") {
                options.insert(.force)
            } else if word.isWord("SAFE") {
                options.insert(.safe)
            } else if word.isWord("FAILOVER") {
                options.insert(.failover)
            } else {
                throw .syntax
            }
        }
        guard !options.isSuperset(of: [.save, .noSave]), !(aborts && call.arguments.count > 2) else { throw .syntax }
        guard !aborts else {
            guard call.node.abortShutdown() else { throw .text("ERR No shutdown in progress.") }
            return call.reply.ok()
        }
        guard !options.contains(.failover) || call.isClusterEnabled else {
            throw .text("ERR SHUTDOWN FAILOVER is only supported in cluster mode.")
        }
        if let busyText = call.executor.busyText {
            guard options.contains(.noSave) else { return call.reply.error(busyText) }
            call.session.obstacles.insert(.killed)
            call.worker.sendAllWaitingReplies()
            return call.node.shutDownBesideScript()
        }
        call.node.shutDown(options, for: call.leaveGap(), call.executor)
    }

    // MARK: MEMORY

    static let memory = Command(
        "memory",
        "A container for commands about memory usage.",
        group: .server,
        since: "4.0.0",
        subcommands: [usage, statistics, doctor, purge, allocatorStatistics, SlownessCommands.largeKeys]
    )

    static let usage = Command(
        "memory|usage",
        "Returns how many bytes a key and its value use.",
        arity: .atLeast(3),
        keys: .one(at: 2, [.readOnly]),
        flags: .readonly,
        traits: .ignoresValues,
        group: .server,
        since: "4.0.0",
        complexity: "O(N) where N is the number of samples.",
        syntax: "<key:key> [SAMPLES <count:integer>]"
    ) { call throws(CommandError) in
        switch call.arguments.count {
        case 3: break
        case 5 where call.arguments[3].isWord("SAMPLES"):
            guard try call.integer(4) >= 0 else { throw .syntax }
        default: throw .syntax
        }
        let key = call.key(2)
        let keyspace = call.keyspace(of: key)
        guard let entry = keyspace.lookUpKey(key, in: call.database) else { return call.reply.null() }
        call.reply.integer(keyspace.memoryUsage(of: entry))
    }

    static let doctor = Command(
        "memory|doctor",
        "Explains problems with the memory usage.",
        arity: .exactly(2),
        flags: [],
        group: .server,
        since: "4.0.0",
        tips: ["nondeterministic_output", "request_policy:all_shards", "response_policy:special"],
        scope: .everything
    ) { call throws(CommandError) in
        let memory = MemoryReport(call.executor)
        var findings: [String] = []
        if memory.used < 5 << 20 {
            return call.reply.verbatim("There is too little data here to judge by: less than 5 MB.\n")
        }
        // A process without data holds its code, its stacks and the first pages of the allocator.
        let noise = 32 << 20
        if memory.peak - memory.used > max(noise, memory.used / 2) {
            findings.append("The peak was \(human(memory.peak)), now \(human(memory.used)) are used: pages are kept.")
        }
        if case let held = min(memory.resident, memory.allocatorResident),
            held - memory.used > max(noise, memory.used * 2 / 5)
        {
            findings.append("The process holds \(human(held)) for \(human(memory.used)): fragmentation.")
        }
        if memory.active - memory.allocated > max(10 << 20, memory.allocated / 10) {
            let percent = (memory.active - memory.allocated) * 100 / memory.allocated
            findings.append("\(percent)% lie unused between blocks: CONFIG SET activedefrag yes moves these together.")
        }
        if memory.clients > memory.used / 2 {
            findings.append("Buffers of clients take \(human(memory.clients)): look for slow readers.")
        }
        call.reply.verbatim(findings.isEmpty ? "Nothing is wrong.\n" : findings.map { "* \($0)\n" }.joined())
    }

    static let purge = Command(
        "memory|purge",
        "Returns free pages to the operating system.",
        arity: .exactly(2),
        flags: [],
        group: .server,
        since: "4.0.0",
        complexity: "Depends on how much memory is allocated, could be slow",
        tips: ["request_policy:all_shards", "response_policy:all_succeeded"],
        scope: .everything
    ) { call throws(CommandError) in
        apus_purge_allocator()
        for keyspace in call.keyspaces { _ = keyspace.releaseMemory(budget: .max, keepsSome: false) }
        ProcessMemory.invalidate()  // INFO shows the effect at once.
        call.reply.ok()
    }

    static let allocatorStatistics = Command(
        "memory|malloc-stats",
        "Shows the statistics of the allocator.",
        arity: .exactly(2),
        flags: [],
        group: .server,
        since: "4.0.0",
        complexity: "Depends on how much memory is allocated, could be slow",
        tips: ["nondeterministic_output", "request_policy:all_shards", "response_policy:special"],
        scope: .everything
    ) { call throws(CommandError) in
        apus_refresh_allocator_statistics()
        let names = ["allocated", "active", "metadata", "resident", "mapped", "retained"]
        let lines = names.map { unsafe "\($0): \(apus_allocator_statistic("stats.\($0)"))\n" }
        call.reply.verbatim("jemalloc\n" + lines.joined())
    }

    static let statistics = Command(
        "memory|stats",
        "Returns statistics about the memory usage.",
        arity: .exactly(2),
        flags: [],
        group: .server,
        since: "4.0.0",
        tips: ["nondeterministic_output", "request_policy:all_shards", "response_policy:special"],
        scope: .everything
    ) { call throws(CommandError) in
        MemoryStatistics(call).write(to: call.reply)
    }
}

/// Draws swifts in the sky for LOLWUT.
private enum Flock {
    static func drawing(width: Int, height: Int, using generator: inout some RandomNumberGenerator) -> String {
        var sky = Array(repeating: Array(repeating: Character(" "), count: width), count: height)
        for _ in 0..<(width * height / 24) {
            let (row, column) = (
                Int.random(in: 0..<height, using: &generator),
                Int.random(in: 0..<(width - 3), using: &generator)
            )
            // Distant birds are tildes, near ones have wings.
            let bird = Array(["~", "v", "\\v/", "-v-"][Int.random(in: 0..<4, using: &generator)])
            for (offset, feather) in bird.enumerated() { sky[row][column + offset] = feather }
        }
        return sky.map { String($0) }.joined(separator: "\n")
    }
}
