// The commands of t-digests.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

enum DigestCommands {
    private static let group = Command.Group("tdigest")
    private static let usualCompression = 100
    private static let greatestCompression = 100_000
    /// Doubles count exactly up to here.
    private static let greatestExactWeight = 1 << 53

    static let all: [Command] = [
        .writing(
            "tdigest.create",
            "Creates a t-digest, which estimates the distribution of numbers.",
            arity: .atLeast(2),
            "[COMPRESSION <compression:integer>]",
            in: group,
            traits: .takesSize
        ) { call throws(CommandError) in
            var options = OptionReader(call, from: 2)
            let compression = try compression(&options, call) ?? usualCompression
            guard options.isAtEnd else { throw .wrongArity }
            try call.create("tdigest.create") { TDigest(compression: compression) }
        },
        .writing("tdigest.reset", "Removes all numbers from a t-digest.", arity: .exactly(2), in: group, flags: []) {
            call throws(CommandError) in
            call.change(try call.changeableSketch(TDigest.self), of: call.key(1), .module("tdigest.reset")) {
                $0 = TDigest(compression: $0.compression)
            }
            call.reply.ok()
        },
        .writing("tdigest.add", "Adds numbers to a t-digest.", arity: .atLeast(3), "<value:double>...", in: group, add),
        Command(
            "tdigest.merge",
            "Adds the numbers of some t-digests to another one.",
            arity: .atLeast(4),
            keys: .one(at: 1, [.readWrite, .update]),
            .counted(at: 2, [.readOnly, .access]),
            flags: [.write, .denyoom],
            group: group,
            since: "8.0.0",
            complexity: "O(N) where N is the number of centroids in all sources",
            syntax:
                "<destination:key> <numkeys:integer> <source:key>... [COMPRESSION <compression:integer>] [OVERRIDE]",
            merge
        ),
        .reading("tdigest.min", "Returns the least number of a t-digest.", arity: .exactly(2), in: group, isFast: true)
        {
            call throws(CommandError) in call.reply.double(try call.sketch(TDigest.self).value.least)
        },
        .reading(
            "tdigest.max",
            "Returns the greatest number of a t-digest.",
            arity: .exactly(2),
            in: group,
            isFast: true
        ) {
            call throws(CommandError) in call.reply.double(try call.sketch(TDigest.self).value.greatest)
        },
        estimating("tdigest.quantile", "Returns the numbers below which given shares of all lie.", .quantile) {
            $0.number(at: $1 * $0.total)
        },
        estimating("tdigest.cdf", "Returns the shares of all numbers that lie below given ones.", .value) {
            $0.rank(of: $1) / $0.total
        },
        estimating("tdigest.byrank", "Returns the numbers with given ranks, counted from the least.", .rank) {
            $1 < $0.total ? $0.number(at: $1) : .infinity
        },
        estimating("tdigest.byrevrank", "Returns the numbers with given ranks, counted from the greatest.", .rank) {
            $1 < $0.total ? $0.number(at: $1 == 0 ? $0.total : $0.total - $1 - 1) : -.infinity
        },
        ranking("tdigest.rank", "Returns how many numbers lie below given ones.", isReversed: false),
        ranking("tdigest.revrank", "Returns how many numbers lie above given ones.", isReversed: true),
        .reading(
            "tdigest.trimmed_mean",
            "Returns the mean of the numbers between two quantiles.",
            arity: .exactly(4),
            "<low:double> <high:double>",
            in: group
        ) { call throws(CommandError) in
            let (digest, cuts) = (try call.sketch(TDigest.self).value, try Question.quantile.numbers(call))
            guard cuts[0] < cuts[1] else {
                throw .text("ERR T-Digest: low_cut_percentile should be lower than high_cut_percentile")
            }
            call.reply.double(digest.compressed.mean(from: cuts[0], to: cuts[1]))
        },
        .reading("tdigest.info", "Returns the figures of a t-digest.", arity: .exactly(2), in: group, isFast: true) {
            call throws(CommandError) in
            let digest = try call.sketch(TDigest.self).value
            call.reply.facts([
                ("Compression", digest.compression), ("Capacity", digest.capacity),
                ("Merged nodes", digest.centroids.count), ("Unmerged nodes", 0), ("Merged weight", digest.weight),
                ("Unmerged weight", 0), ("Observations", digest.weight),
                ("Total compressions", digest.compressionCount),
                ("Memory usage", digest.usedBytes + MemoryLayout<TDigest>.size),
            ])
        },
    ]

    /// The kind of the arguments after the key.
    private enum Question: String {
        case value, quantile, rank

        func numbers(_ call: Call) throws(CommandError) -> [Double] {
            try (2..<call.arguments.count).map { index throws(CommandError) in
                switch (self, call.number(call.arguments[index])) {
                case (.rank, _):
                    return Double(
                        try call.integer(
                            index,
                            in: 0...Int64.max,
                            orThrow: .text("ERR T-Digest: rank needs to be non negative"),
                            otherwise: .text("ERR T-Digest: error parsing rank")
                        )
                    )
                case (.value, let number?): return number
                case (.value, nil): throw .text("ERR T-Digest: error parsing val parameter")
                case (.quantile, let number?) where (0...1).contains(number): return number
                case (.quantile, _): throw .text("ERR T-Digest: quantile should be in [0,1]")
                }
            }
        }
    }

    private static func compression(_ options: inout OptionReader, _ call: Call) throws(CommandError) -> Int? {
        guard options.take("COMPRESSION") else { return nil }
        let refusal: StaticString = "ERR T-Digest: compression parameter needs to be an integer from 1 to 100000"
        let compression = try options.integer(in: 1...Int64(TDigest.compressions.upperBound), orThrow: .text(refusal))
        try call.require(compression, atMost: greatestCompression, refusal)
        return compression
    }

    private static func check(weight: Int, _ call: Call) throws(CommandError) {
        let limit = call.host.isReplaying ? TDigest.greatestWeight : greatestExactWeight
        guard weight <= limit else { throw .text("ERR T-Digest: overflow detected") }
    }

    @Sendable private static func add(_ call: Call) throws(CommandError) {
        let box = try call.changeableSketch(TDigest.self)
        try call.prepareToVisit(call.arguments.count + box.value.centroids.count / 16)
        let numbers = try Question.value.numbers(call)
        guard numbers.allSatisfy(\.isFinite) else {
            throw .text("ERR T-Digest: val parameter needs to be a finite number")
        }
        try check(weight: box.value.weight + numbers.count, call)
        call.change(box, of: call.key(1), .module("tdigest.add")) { $0.add(numbers) }
        call.reply.ok()
    }

    @Sendable private static func merge(_ call: Call) throws(CommandError) {
        let count = try call.integer(
            2,
            in: 1...Int64.max,
            orThrow: .text("ERR T-Digest: numkeys needs to be a positive integer")
        )
        guard count <= call.arguments.count - 3 else { throw .wrongArity }
        var (options, wanted, overrides) = (OptionReader(call, from: 3 + count), Int?.none, false)
        while !options.isAtEnd {
            if let given = try compression(&options, call) {
                wanted = given
            } else if options.take("OVERRIDE") {
                overrides = true
            } else {
                try options.skipUnknown(call, orThrow: .text("ERR T-Digest: wrong keyword"))
            }
        }
        let key = call.key(1)
        let box = try call.findBox(key, of: TDigest.self)
        let sources = try (3..<3 + count).map { index throws(CommandError) in
            try call.sketch(TDigest.self, at: index).value
        }
        let kept = overrides ? nil : box?.value
        try call.prepareToVisit(sources.reduce(0) { $0 + $1.centroids.count })
        var merged = TDigest(compression: wanted ?? kept?.compression ?? sources.reduce(1) { max($0, $1.compression) })
        for source in (kept.map { [$0] } ?? []) + sources {
            try check(weight: merged.weight + source.weight, call)
            merged.add(source)
        }
        call.change(box ?? call.makeBox(key, merged), of: key, .module("tdigest.merge")) { $0 = merged }
        call.reply.ok()
    }

    private static func asking(
        _ name: String,
        _ summary: String,
        _ question: Question,
        _ answer: @escaping @Sendable (TDigest, Distribution?, Double, ReplyBuffer) -> Void
    ) -> Command {
        let syntax = "<\(question.rawValue):\(question == .rank ? "integer" : "double")>..."
        return .reading(name, summary, arity: .atLeast(3), syntax, in: group) { call throws(CommandError) in
            let digest = try call.sketch(TDigest.self).value
            try call.prepareToVisit(call.arguments.count + digest.centroids.count / 4)
            let (numbers, distribution) = (try question.numbers(call), Distribution(digest.compressed))
            call.reply.array(numbers.count)
            for number in numbers { answer(digest, distribution, number, call.reply) }
        }
    }

    private static func estimating(
        _ name: String,
        _ summary: String,
        _ question: Question,
        _ estimate: @escaping @Sendable (Distribution, Double) -> Double
    ) -> Command {
        asking(name, summary, question) { _, distribution, number, reply in
            reply.double(distribution.map { estimate($0, number) } ?? .nan)
        }
    }

    /// The reply is −2 without numbers, and −1 before the first.
    private static func ranking(_ name: String, _ summary: String, isReversed: Bool) -> Command {
        asking(name, summary, .value) { digest, distribution, number, reply in
            guard let distribution else { return reply.integer(-2) }
            guard isReversed ? number <= digest.greatest : number >= digest.least else { return reply.integer(-1) }
            let below = distribution.rank(of: number)
            reply.integer(Int(((isReversed ? distribution.total - below : below) - 0.5).rounded(.up)))
        }
    }
}
