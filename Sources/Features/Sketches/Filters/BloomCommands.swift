// The commands of Bloom filters.
//
// The directives of a replica may differ. So a filter that is created with defaults is passed on as a full BF.RESERVE.

internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol

enum BloomCommands {
    private typealias Shared = FilterCommands<BloomFilter>

    private struct Settings {
        var capacity: Int
        var errorRate: Double
        var expansion: Int
        var isFixed = false

        init(_ call: Call) {
            let defaults = call.executor.typeDefaults
            capacity = defaults.bloomCapacity
            errorRate = min(defaults.bloomErrorRate, greatestErrorRate)
            expansion = defaults.bloomExpansion
        }

        func filter(for key: Key, _ call: Call) throws(CommandError) -> BloomFilter {
            let growth = isFixed || expansion == 0 ? nil : expansion
            let filter = try BloomFilter(capacity: capacity, errorRate: errorRate, expansion: growth, call.checkedSize)
            call.propagating("BF.RESERVE", key) { words in
                for word in ["\(errorRate)", "\(capacity)"] + (growth.map { ["EXPANSION", "\($0)"] } ?? ["NONSCALING"])
                {
                    words.add(word)
                }
            }
            return filter
        }
    }

    private static let group = Command.Group("bf", category: "bloom")
    private static let greatestErrorRate = 0.25
    private static let expansions = 0...Int64(BloomFilter.expansions.upperBound)

    static let all: [Command] = [
        .writing(
            "bf.reserve",
            "Creates a Bloom filter for a number of items and a rate of false answers.",
            arity: .atLeast(4),
            "<error_rate:double> <capacity:integer> [EXPANSION <expansion:integer>] [NONSCALING]",
            in: group,
            traits: .takesSize,
            reserve
        ),
        .writing(
            "bf.add",
            "Adds an item to a Bloom filter, and returns whether it is new.",
            arity: .exactly(3),
            "<item>",
            in: group,
            flags: [.denyoom, .fast],
            addOne
        ),
        .writing("bf.madd", "Adds several items to a Bloom filter.", arity: .atLeast(3), "<item>...", in: group) {
            call throws(CommandError) in try add(from: 2, creating: Settings(call), call)
        },
        .writing(
            "bf.insert",
            "Adds items to a Bloom filter, which it may create with options.",
            arity: .atLeast(4),
            "[CAPACITY <capacity:integer>] [ERROR <error:double>] [EXPANSION <expansion:integer>] [NOCREATE] "
                + "[NONSCALING] ITEMS <item>...",
            in: group,
            traits: .takesSize,
            insert
        ),
        .reading(
            "bf.exists",
            "Returns whether a Bloom filter may have an item.",
            arity: .exactly(3),
            "<item>",
            in: group,
            isFast: true
        ) { Shared.exists($0) },
        .reading(
            "bf.mexists",
            "Returns for several items whether a Bloom filter may have them.",
            arity: .atLeast(3),
            "<item>...",
            in: group
        ) { call throws(CommandError) in try Shared.severalExist(call) },
        .reading(
            "bf.card",
            "Returns the number of items in a Bloom filter.",
            arity: .exactly(2),
            in: group,
            isFast: true
        ) { call throws(CommandError) in
            call.reply.integer(try call.readBox(call.key(1), of: BloomFilter.self)?.value.itemCount ?? 0)
        },
        .reading(
            "bf.info",
            "Returns the figures of a Bloom filter.",
            arity: .atLeast(2),
            "[figure(CAPACITY | SIZE | FILTERS | ITEMS | EXPANSION)]",
            in: group,
            isFast: true,
            information
        ),
        .reading("bf.debug", "Returns a line for each layer of a Bloom filter.", arity: .exactly(2), in: group) {
            call throws(CommandError) in
            let lines = try call.sketch(BloomFilter.self).value.outline
            call.reply.array(lines.count)
            for line in lines { call.reply.bulk(line) }
        },
        .reading(
            "bf.scandump",
            "Returns the next piece of a Bloom filter.",
            arity: .exactly(3),
            "<cursor:integer>",
            in: group
        ) { call throws(CommandError) in
            try Shared.dump(call, badCursor: .text("Second argument must be numeric")) { $0.bulk("" as StaticString) }
        },
        .writing(
            "bf.loadchunk",
            "Restores a piece that BF.SCANDUMP has returned.",
            arity: .exactly(4),
            "<cursor:integer> <data>",
            in: group,
            traits: .takesSize
        ) { call throws(CommandError) in
            try Shared.load(call, "bf.loadchunk", badCursor: .text("ERR Second argument must be numeric"))
        },
    ]

    private static func errorRate(_ text: Bytes, _ call: Call) throws(CommandError) -> Double {
        guard let rate = call.number(text) else { throw .text("ERR bad error rate") }
        guard rate > 0, rate < 1 else { throw .text("ERR (0 < error rate range < 1) ") }
        // Redis lowers a high rate. Apus 1.1.0 did not, and its files keep their meaning.
        return call.host.isReplaying && !call.host.isReplayingRedis ? rate : min(rate, greatestErrorRate)
    }

    @Sendable private static func reserve(_ call: Call) throws(CommandError) {
        var (settings, options, hasExpansion) = (Settings(call), OptionReader(call, from: 4), false)
        settings.errorRate = try errorRate(call.arguments[2], call)
        settings.capacity = try call.integer(
            3,
            in: 1...Int64.max,
            orThrow: .text("ERR (capacity should be larger than 0)"),
            otherwise: .text("ERR bad capacity")
        )
        while !options.isAtEnd {
            if options.take("NONSCALING") {
                settings.isFixed = true
            } else if options.take("EXPANSION") {
                settings.expansion = try options.integer(in: expansions, orThrow: .text("ERR bad expansion"))
                hasExpansion = settings.expansion > 0
            } else {
                try options.skipUnknown(call, orThrow: .syntax)
            }
        }
        guard !(settings.isFixed && hasExpansion) else { throw .text("Nonscaling filters cannot expand") }
        try call.create("bf.reserve") { () throws(CommandError) in try settings.filter(for: call.key(1), call) }
    }

    @Sendable private static func insert(_ call: Call) throws(CommandError) {
        var (settings, options, creates) = (Settings(call), OptionReader(call, from: 2), true)
        while !options.take("ITEMS", orPrefix: "I", call) {
            if options.take("CAPACITY", orPrefix: "C", call) {
                settings.capacity = try options.integer(in: 1...Int64.max, orThrow: .text("Bad capacity"))
            } else if options.take("ERROR", orPrefix: "ER", call) {
                settings.errorRate = try errorRate(try options.word(orThrow: .wrongArity), call)
            } else if options.take("EXPANSION", orPrefix: "E", call) {
                settings.expansion = try options.integer(in: expansions, orThrow: .text("Bad expansion"))
            } else if options.take("NOCREATE", orPrefix: "NOC", call) {
                creates = false
            } else if options.take("NONSCALING", orPrefix: "N", call) {
                settings.isFixed = true
            } else {
                throw options.isAtEnd ? .wrongArity : .text("Unknown argument received")
            }
        }
        guard !options.isAtEnd else { throw .wrongArity }
        try add(from: options.index, creating: creates ? settings : nil, call)
    }

    @Sendable private static func addOne(_ call: Call) throws(CommandError) {
        let key = call.key(1)
        let found = try call.findBox(key, of: BloomFilter.self)
        let box = if let found { found } else { call.makeBox(key, try Settings(call).filter(for: key, call)) }
        var result = Result<Bool, CommandError>.success(false)
        call.keyspace(of: key).change(box) { filter in
            result = Result { () throws(CommandError) in
                try filter.add(BloomFilter.hash(of: call.arguments[2]), call.checkedSize)
            }
        }
        // Redis passes the command on even if a full filter has refused it.
        if case .failure = result, call.host.isReplaying, box.value.expansion == nil {
            return call.reply.boolean(false)
        }
        let isNew = try result.get()
        if found == nil { call.propagate("BF.ADD", key, call.arguments[2]) }
        if isNew { call.didChange(key, .module("bf.add")) }
        call.reply.boolean(isNew)
    }

    /// An error ends the reply, and the later items are not added.
    private static func add(from start: Int, creating settings: Settings?, _ call: Call) throws(CommandError) {
        let (key, arguments, reply) = (call.key(1), call.arguments, call.reply)
        var box = try call.findBox(key, of: BloomFilter.self)
        if box == nil, let settings { box = call.makeBox(key, try settings.filter(for: key, call)) }
        guard let box else { throw BloomFilter.missing }
        var (end, hasChanged, opening) = (start, false, reply.openArray())
        call.keyspace(of: key).change(box) { filter in
            do throws(CommandError) {
                while end < arguments.count {
                    let isNew = try filter.add(BloomFilter.hash(of: arguments[end]), call.checkedSize)
                    reply.boolean(isNew)
                    end += 1
                    hasChanged = hasChanged || isNew
                }
            } catch {
                reply.error(error.message ?? "ERR")
            }
        }
        reply.closeArray(opening, count: min(end + 1, arguments.count) - start)
        guard hasChanged else { return }
        call.propagating("BF.MADD", key) { for index in start..<end { $0.add(arguments[index]) } }
        call.didChange(key, .module("bf.add"))
    }

    @Sendable private static func information(_ call: Call) throws(CommandError) {
        guard call.arguments.count <= 3 else { throw .wrongArity }
        let (filter, reply) = (try call.sketch(BloomFilter.self).value, call.reply)
        let facts: [(name: StaticString, count: Int?)] = [
            ("Capacity", filter.capacity), ("Size", filter.usedBytes), ("Number of filters", filter.layerCount),
            ("Number of items inserted", filter.itemCount), ("Expansion rate", filter.expansion),
        ]
        guard call.arguments.count == 3 else { return reply.facts(facts) }
        let options: [StaticString] = ["CAPACITY", "SIZE", "FILTERS", "ITEMS", "EXPANSION"]
        guard let place = options.firstIndex(where: { call.arguments[2].isWord($0) }) else {
            throw .text("Invalid information value")
        }
        guard reply.version == 2 else { return reply.facts([facts[place]]) }
        reply.array(1)
        if let count = facts[place].count { reply.integer(count) } else { reply.null() }
    }
}
