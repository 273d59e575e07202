// HOTKEYS START and STOP, and the reply of HOTKEYS GET for a profile. They follow Redis 8.8.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusServer
internal import ApusSystem

extension HotKeysCommands {
    static let start = Command(
        "hotkeys|start",
        "Starts a profile of the keys whose commands take the most time or traffic.",
        arity: .atLeast(2),
        flags: [.admin, .noscript],
        group: .server,
        since: "8.6.0",
        tips: ["request_policy:special"],
        scope: .nothing,
        syntax: """
            METRICS metrics{<count:integer> [CPU] [NET]} [COUNT <k:integer>] [DURATION <seconds:integer>]
            [SAMPLE <ratio:integer>] [SLOTS slots{<count:integer> <slot:integer>...}]
            """
    ) { call throws(CommandError) in
        let now = Clock.steadyMilliseconds()
        let inProgress = CommandError.text("ERR hotkey tracking session already in progress")
        guard call.node.core.keyProfiler.isActive(at: now) != true else { throw inProgress }
        let (options, used) = (try KeyProfile.Options(call), ProcessorTime(of: .process))
        if !call.wantsShare, let slot = options.slots?.first(where: { !call.serves($0) }) {
            return call.reply.error("ERR slot \(slot) not handled by this node")
        }
        let seconds = (user: used.userSeconds, system: used.systemSeconds)
        let start = KeyProfile.Start(steadyMilliseconds: now, unixMilliseconds: call.now, seconds: seconds)
        guard call.executor.keyMeter.startKeyProfile(options, start) else { throw inProgress }
        call.reply.ok()
    }

    static let stop = Command(
        "hotkeys|stop",
        "Ends the profile, and keeps it for HOTKEYS GET.",
        arity: .exactly(2),
        flags: [.admin, .noscript],
        group: .server,
        since: "8.6.0",
        tips: ["request_policy:special"],
        scope: .nothing
    ) { call throws(CommandError) in
        if call.executor.keyMeter.stopKeyProfile() { call.reply.ok() } else { call.reply.null() }
    }

    /// Replies with an array of one map, so that a client can join the replies of several nodes.
    static func reply(_ profile: KeyProfile, _ call: Call) {
        let (reply, options, ticks) = (call.reply, profile.options, call.node.core.ticks)
        let now = Clock.steadyMilliseconds()
        func microseconds(_ count: UInt64) -> Int64 { Int64(ticks.microseconds(count).rounded(.up)) }
        func write(_ name: String, _ number: Int64) {
            reply.bulk(name)
            reply.integer(number)
        }
        func write(_ name: String, _ keys: [(key: [UInt8], weight: UInt64)], as number: (UInt64) -> Int64) {
            reply.bulk(name)
            reply.array(2 * keys.count)
            for (key, weight) in keys {
                key.withBytes { reply.bulk($0) }
                reply.integer(number(weight))
            }
        }
        var costs = [("all-commands-all-slots", profile.all)]
        if options.slots != nil {
            costs.insert(("all-commands-selected-slots", profile.selected), at: 0)
            if options.sampleRatio > 1 { costs.insert(("sampled-commands-selected-slots", profile.sampled), at: 0) }
        }

        let metricFieldCount = (options.countsTime ? 3 : 0) + (options.countsBytes ? 2 : 0)
        reply.array(1)
        reply.map(5 + 2 * costs.count + metricFieldCount)
        write("tracking-active", profile.isActive(at: now) ? 1 : 0)
        write("sample-ratio", Int64(options.sampleRatio))
        reply.bulk("selected-slots")
        replyRanges(of: options.slots ?? SlotSet((0..<slotCount).filter(call.serves)), reply)
        for (name, cost) in costs { write("\(name)-us", microseconds(cost.ticks)) }
        for (name, cost) in costs { write("net-bytes-\(name)", Int64(clamping: cost.byteCount)) }
        write("collection-start-time-unix-ms", profile.start.unixMilliseconds)
        write("collection-duration-ms", profile.milliseconds(at: now))
        if options.countsTime {
            let used = ProcessorTime(of: .process)
            write("total-cpu-time-user-ms", Int64((used.userSeconds - profile.start.seconds.user) * 1000))
            write("total-cpu-time-sys-ms", Int64((used.systemSeconds - profile.start.seconds.system) * 1000))
        }
        if options.countsBytes { write("total-net-bytes", Int64(clamping: profile.sampled.byteCount)) }
        if options.countsTime { write("by-cpu-time-us", profile.keysByTime, as: microseconds) }
        if options.countsBytes { write("by-net-bytes", profile.keysByBytes) { Int64(clamping: $0) } }
    }

    /// Replies with the first and the last slot of each range. A range of one slot has one number.
    private static func replyRanges(of slots: SlotSet, _ reply: ReplyBuffer) {
        let ranges = slots.ranges
        reply.array(ranges.count)
        for range in ranges {
            reply.array(min(2, range.count))
            reply.integer(range.lowerBound)
            if range.count > 1 { reply.integer(range.upperBound - 1) }
        }
    }
}

extension KeyProfile.Options {
    /// Parses the arguments of HOTKEYS START.
    fileprivate init(_ call: Call) throws(CommandError) {
        self.init()
        var index = try readMetrics(call)
        while index < call.arguments.count {
            guard index + 1 < call.arguments.count else { throw .syntax }
            let word = call.arguments[index]
            if word.isWord("COUNT") {
                keyCount = try call.number(index + 1, upTo: 64, "ERR COUNT must be between 1 and 64")
            } else if word.isWord("DURATION") {
                let seconds = try call.number(index + 1, upTo: 1_000_000, "ERR DURATION must be between 1 and 1000000")
                milliseconds = Int64(seconds) * 1000
            } else if word.isWord("SAMPLE") {
                sampleRatio = try call.number(index + 1, upTo: Int(Int32.max), "ERR SAMPLE ratio must be positive")
            } else if word.isWord("SLOTS") {
                index += try readSlots(call, countAt: index + 1)
            } else {
                throw .syntax
            }
            index += 2
        }
    }

    /// Returns the position after the metrics. Unknown metrics are skipped, as in Redis.
    private mutating func readMetrics(_ call: Call) throws(CommandError) -> Int {
        let arguments = call.arguments
        guard arguments.count >= 4, arguments[2].isWord("METRICS") else {
            throw .text("ERR METRICS parameter is required")
        }
        let end = 4 + (try call.number(3, upTo: 2, "ERR METRICS count must be > 0 and <= 2"))
        guard end <= arguments.count else {
            throw .text("ERR METRICS count does not match number of metric types provided")
        }
        for index in 4..<end {
            if arguments[index].isWord("CPU"), exchange(&countsTime, with: true) {
                throw .text("ERR METRICS CPU defined more than once!")
            }
            if arguments[index].isWord("NET"), exchange(&countsBytes, with: true) {
                throw .text("ERR METRICS NET defined more than once!")
            }
        }
        guard countsTime || countsBytes else { throw .text("ERR METRICS no valid metrics passed. Supported: CPU|NET") }
        return end
    }

    /// Returns the number of slots.
    private mutating func readSlots(_ call: Call, countAt index: Int) throws(CommandError) -> Int {
        guard call.isClusterEnabled else { throw .text("ERR SLOTS parameter cannot be used in non-cluster mode") }
        guard slots == nil else { throw .text("ERR SLOTS parameter already specified") }
        let count = try call.number(index, upTo: slotCount, "ERR SLOTS count must be between 1 and 16384")
        guard index + count < call.arguments.count else { throw .text("ERR not enough slot numbers provided") }
        var chosen = SlotSet()
        for position in index + 1...index + count {
            guard let slot = try? call.slot(position) else { throw .text("ERR Invalid or out of range slot") }
            chosen.insert(slot)
        }
        guard chosen.count == count else { throw .text("ERR duplicate slot number") }
        slots = chosen
        return count
    }
}

extension Call {
    /// Returns the argument at `index` if it is in `1 ... limit`. Otherwise throws an error with `text`.
    fileprivate func number(_ index: Int, upTo limit: Int, _ text: StaticString) throws(CommandError) -> Int {
        try integer(index, in: 1...Int64(limit), orThrow: .text(text), otherwise: .text(text))
    }

    /// Whether the keys of `slot` belong to this node or to its primary.
    fileprivate func serves(_ slot: Int) -> Bool { executor.slotMap?.holds(slot) ?? true }
}
