// The commands of cuckoo filters.
//
// A replica may have other directives and more memory. So it gets a full CF.RESERVE, and only the items that were added.

internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol

enum CuckooCommands {
    private typealias Shared = FilterCommands<CuckooFilter>

    private struct Settings {
        var capacity, bucketSize, iterationLimit, expansion: Int

        init(_ call: Call) {
            let defaults = call.executor.typeDefaults
            capacity = defaults.cuckooCapacity
            bucketSize = defaults.cuckooBucketSize
            iterationLimit = defaults.cuckooIterationLimit
            expansion = defaults.cuckooExpansion
        }

        func filter(for key: Key, _ call: Call) throws(CommandError) -> CuckooFilter {
            guard capacity >= 2 * bucketSize else { throw .text("Capacity must be at least (BucketSize * 2)") }
            let filter = try CuckooFilter(
                capacity: capacity,
                bucketSize: bucketSize,
                iterationLimit: iterationLimit,
                expansion: expansion,
                call.checkedSize
            )
            call.propagating("CF.RESERVE", key) { words in
                words.add(capacity)
                for (name, number) in [
                    ("BUCKETSIZE", bucketSize), ("MAXITERATIONS", iterationLimit), ("EXPANSION", expansion),
                ] {
                    words.add(name)
                    words.add(number)
                }
            }
            return filter
        }
    }

    private enum Outcome {
        case added, present
        case refused(CommandError)
    }

    private static let group = Command.Group("cf", category: "cuckoo")
    private static let badCursor = CommandError.text("Invalid position")

    static let all: [Command] = [
        .writing(
            "cf.reserve",
            "Creates a cuckoo filter for a number of items.",
            arity: .atLeast(3),
            "<capacity:integer> [BUCKETSIZE <size:integer>] [MAXITERATIONS <iterations:integer>] "
                + "[EXPANSION <expansion:integer>]",
            in: group,
            traits: .takesSize,
            reserve
        ),
        adding("cf.add", "Adds an item to a cuckoo filter.", isUnique: false),
        adding("cf.addnx", "Adds an item to a cuckoo filter, unless that may have it.", isUnique: true),
        inserting("cf.insert", "Adds items to a cuckoo filter, which it may create.", isUnique: false),
        inserting("cf.insertnx", "Adds those items to a cuckoo filter that it does not have.", isUnique: true),
        .reading(
            "cf.exists",
            "Returns whether a cuckoo filter may have an item.",
            arity: .exactly(3),
            "<item>",
            in: group,
            isFast: true
        ) { Shared.exists($0) },
        .reading(
            "cf.mexists",
            "Returns for several items whether a cuckoo filter may have them.",
            arity: .atLeast(3),
            "<item>...",
            in: group
        ) { call throws(CommandError) in try Shared.severalExist(call) },
        .reading(
            "cf.count",
            "Returns how often a cuckoo filter may have an item.",
            arity: .exactly(3),
            "<item>",
            in: group,
            isFast: true
        ) { $0.reply.integer(Shared.filter($0)?.value.count(of: CuckooFilter.hash(of: $0.arguments[2])) ?? 0) },
        .writing(
            "cf.del",
            "Removes one copy of an item from a cuckoo filter.",
            arity: .exactly(3),
            "<item>",
            in: group,
            flags: [],
            remove
        ),
        .writing(
            "cf.compact",
            "Moves the items of a cuckoo filter to fewer layers.",
            arity: .exactly(2),
            in: group,
            flags: []
        ) { call throws(CommandError) in
            let box = try call.changeableSketch(CuckooFilter.self)
            try call.prepareToVisit(box.value.compactionWork / 4)
            call.change(box, of: call.key(1), .module("cf.compact")) { $0.compact(stopsEarly: false) }
            call.reply.ok()
        },
        .reading("cf.info", "Returns the figures of a cuckoo filter.", arity: .exactly(2), in: group, isFast: true) {
            call throws(CommandError) in
            let filter = try call.sketch(CuckooFilter.self).value
            call.reply.facts([
                ("Size", filter.usedBytes), ("Number of buckets", filter.bucketCount),
                ("Number of filters", filter.layerCount), ("Number of items inserted", filter.itemCount),
                ("Number of items deleted", filter.deletionCount), ("Bucket size", filter.bucketSize),
                ("Expansion rate", filter.expansion), ("Max iterations", filter.iterationLimit),
            ])
        },
        .reading(
            "cf.scandump",
            "Returns the next piece of a cuckoo filter.",
            arity: .exactly(3),
            "<cursor:integer>",
            in: group
        ) { call throws(CommandError) in try Shared.dump(call, badCursor: badCursor) { $0.null() } },
        .writing(
            "cf.loadchunk",
            "Restores a piece that CF.SCANDUMP has returned.",
            arity: .exactly(4),
            "<cursor:integer> <data>",
            in: group,
            traits: .takesSize
        ) { call throws(CommandError) in try Shared.load(call, "cf.loadchunk", badCursor: badCursor) },
    ]

    @Sendable private static func reserve(_ call: Call) throws(CommandError) {
        guard call.arguments.count % 2 == 1 else { throw .wrongArity }
        var (settings, options) = (Settings(call), OptionReader(call, from: 3))
        func number(in range: ClosedRange<Int>, _ error: StaticString) throws(CommandError) -> Int {
            try options.integer(in: Int64(range.lowerBound)...Int64(range.upperBound), orThrow: .text(error))
        }
        settings.capacity = Int(try call.integer(2, orThrow: .text("Bad capacity")))
        var seen: Set<String> = []
        while let option = options.next {
            // Of two equal options, the first counts.
            if !seen.insert(option.text.uppercased()).inserted {
                options.skip()
                options.skip()
            } else if options.take("BUCKETSIZE") {
                settings.bucketSize = try number(in: CuckooFilter.bucketSizes, "ERR BUCKETSIZE must be from 1 to 255")
            } else if options.take("MAXITERATIONS") {
                settings.iterationLimit = try number(
                    in: CuckooFilter.iterationLimits,
                    "ERR MAXITERATIONS must be from 1 to 65535"
                )
            } else if options.take("EXPANSION") {
                settings.expansion = try number(in: CuckooFilter.expansions, "ERR EXPANSION must be from 0 to 32768")
            } else {
                try options.skipUnknown(call, orThrow: .syntax)
                seen.remove(option.text.uppercased())
            }
        }
        try call.create("cf.reserve") { () throws(CommandError) in try settings.filter(for: call.key(1), call) }
    }

    private static func adding(_ name: String, _ summary: String, isUnique: Bool) -> Command {
        .writing(name, summary, arity: .exactly(3), "<item>", in: group) { call throws(CommandError) in
            switch try add(from: 2, isUnique: isUnique, creating: Settings(call), call)[0] {
            case .added: call.reply.boolean(true)
            case .present: call.reply.boolean(false)
            case .refused(let error): throw error
            }
        }
    }

    private static func inserting(_ name: String, _ summary: String, isUnique: Bool) -> Command {
        .writing(
            name,
            summary,
            arity: .atLeast(4),
            "[CAPACITY <capacity:integer>] [NOCREATE] ITEMS <item>...",
            in: group,
            traits: .takesSize
        ) {
            call throws(CommandError) in
            var (settings, options, creates) = (Settings(call), OptionReader(call, from: 2), true)
            while !options.take("ITEMS", orPrefix: "I", call) {
                if options.take("CAPACITY", orPrefix: "C", call) {
                    settings.capacity = try options.integer(in: 1...Int64.max, orThrow: .text("Bad capacity"))
                } else if options.take("NOCREATE", orPrefix: "N", call) {
                    creates = false
                } else {
                    throw options.isAtEnd ? .wrongArity : .text("Unknown argument received")
                }
            }
            guard !options.isAtEnd else { throw .wrongArity }
            let outcomes = try add(from: options.index, isUnique: isUnique, creating: creates ? settings : nil, call)
            call.reply.array(outcomes.count)
            for outcome in outcomes {
                let number =
                    switch outcome {
                    case .added: 1;
                    case .present: 0;
                    case .refused: -1
                    }
                if isUnique || call.reply.version == 2 {
                    call.reply.integer(number)
                } else {
                    call.reply.boolean(number == 1)
                }
            }
        }
    }

    private static func add(from start: Int, isUnique: Bool, creating settings: Settings?, _ call: Call)
        throws(CommandError) -> [Outcome]
    {
        let (key, arguments) = (call.key(1), call.arguments)
        var box = try call.findBox(key, of: CuckooFilter.self)
        if box == nil, let settings { box = call.makeBox(key, try settings.filter(for: key, call)) }
        guard let box else { throw CuckooFilter.missing }
        let layerLimit = call.host.isReplaying ? .max : call.executor.typeDefaults.cuckooLayerLimit
        var (outcomes, added) = ([Outcome](), [Int]())
        // Each refusal has tried all moves, so a full filter ends the attempts of a long command.
        var refusalsLeft =
            call.host.isReplaying ? Int.max : 1 + (1 << 22) / (box.value.iterationLimit * box.value.bucketSize)
        call.keyspace(of: key).change(box) { filter in
            outcomes = (start..<arguments.count).map { index in
                let hash = CuckooFilter.hash(of: arguments[index])
                if isUnique, filter.contains(hash) { return .present }
                guard refusalsLeft > 0 else { return .refused(.text("Filter is full")) }
                do throws(CommandError) { try filter.add(hash, layerLimit: layerLimit, call.checkedSize) } catch {
                    refusalsLeft -= 1
                    return .refused(error)
                }
                added.append(index)
                return .added
            }
        }
        guard !added.isEmpty else { return outcomes }
        call.propagating("CF.INSERT", key) { words in
            words.add("ITEMS")
            for index in added { words.add(arguments[index]) }
        }
        call.didChange(key, .module("cf.add"))
        return outcomes
    }

    @Sendable private static func remove(_ call: Call) throws(CommandError) {
        let (key, hash) = (call.key(1), CuckooFilter.hash(of: call.arguments[2]))
        guard let box = try call.findBox(key, of: CuckooFilter.self) else { throw .text("Not found") }
        guard box.value.contains(hash) else { return call.reply.boolean(false) }
        if box.value.isWasteful { try call.prepareToVisit(box.value.compactionWork / 4) }
        call.change(box, of: key, .module("cf.del")) { $0.remove(hash) }
        call.reply.boolean(true)
    }
}
