// The commands of top-k sketches.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

enum TopKCommands {
    private static let group = Command.Group("topk")
    private static let amounts: ClosedRange<Int64> = 0...100_000

    static let all: [Command] = [
        .writing(
            "topk.reserve",
            "Creates a sketch that keeps the k most frequent items.",
            arity: .atLeast(3),
            "<k:integer> [size{<width:integer> <depth:integer> <decay:double>}]",
            in: group,
            traits: .takesSize,
            reserve
        ),
        .writing(
            "topk.add",
            "Counts items, and returns the names that they push out of the top k.",
            arity: .atLeast(3),
            "<item>...",
            in: group
        ) { call throws(CommandError) in try add(step: 1, call) },
        .writing(
            "topk.incrby",
            "Raises the counts of items, and returns the names that they push out of the top k.",
            arity: .atLeast(4),
            "items{<item> <increment:integer>}...",
            in: group
        ) { call throws(CommandError) in try add(step: 2, call) },
        asking("topk.query", "Returns whether items are among the top k.") { $2.boolean($0.place(of: $1) != nil) },
        asking("topk.count", "Returns the estimated counts of items.") { $2.integer(Int($0.estimate(of: $1))) },
        .reading(
            "topk.list",
            "Returns the top k items, the most frequent first.",
            arity: .atLeast(2),
            "[WITHCOUNT]",
            in: group
        ) { call throws(CommandError) in
            var options = OptionReader(call, from: 2)
            let showsCounts = options.take("WITHCOUNT")
            guard options.isAtEnd else { throw .text("WITHCOUNT keyword expected") }
            let heap = try call.sketch(TopK.self).value.heap
            try call.prepareToVisit(heap.count)
            let leaders = heap.filter { $0.count > 0 }.sorted { $0.count > $1.count }
            call.reply.array(leaders.count * (showsCounts ? 2 : 1))
            for leader in leaders {
                (leader.name ?? []).withBytes { call.reply.bulk($0) }
                if showsCounts { call.reply.integer(Int(leader.count)) }
            }
        },
        .reading("topk.info", "Returns the settings of a top-k sketch.", arity: .exactly(2), in: group, isFast: true) {
            call throws(CommandError) in
            let (sketch, reply) = (try call.sketch(TopK.self).value, call.reply)
            reply.map(4)
            for (name, number) in [("k", sketch.heap.count), ("width", sketch.width), ("depth", sketch.depth)] {
                reply.simple(name)
                reply.integer(number)
            }
            reply.simple("decay")
            reply.double(sketch.decay)
        },
    ]

    @Sendable private static func reserve(_ call: Call) throws(CommandError) {
        guard call.arguments.count == 3 || call.arguments.count == 6 else { throw .wrongArity }
        var (options, width, depth, decay) = (OptionReader(call, from: 2), 8, 7, 0.9)
        let length = try options.integer(in: 1...Int64(UInt32.max), orThrow: .text("TopK: invalid k"))
        try call.require(length, atMost: TopK.greatestLength, "TopK: invalid k, the limit is 100,000")
        if !options.isAtEnd {
            width = try options.integer(in: 1...Int64(UInt32.max), orThrow: .text("TopK: invalid width"))
            depth = try options.integer(in: 1...Int64(Limit.depths.upperBound), orThrow: .text("TopK: invalid depth"))
            try call.require(depth, atMost: TopK.greatestDepth, "TopK: invalid depth, the limit is 2,048")
            decay = call.number(call.arguments[5]) ?? 0
            guard decay > 0, decay <= 1 else { throw .text("TopK: invalid decay value. must be '<= 1' & '> 0'") }
        }
        try call.create("topk.reserve") { () throws(CommandError) in
            try TopK(length: length, width: width, depth: depth, decay: decay, call.checkedSize)
        }
    }

    /// A bad increment ends the reply, and the later items are not counted.
    ///
    /// - Parameter step: 2 if an increment follows each item.
    private static func add(step: Int, _ call: Call) throws(CommandError) {
        guard call.arguments.count % step == 0 else { throw .wrongArity }
        let (box, arguments, reply) = (try call.changeableSketch(TopK.self), call.arguments, call.reply)
        let itemCount = (arguments.count - 2) / step
        let given = (0..<itemCount).map { step == 1 ? 1 : parseInteger(arguments[3 + 2 * $0]) ?? -1 }.prefix(
            while: amounts.contains
        )
        // With a decay near 1, each unit of an increment may lower a count.
        let extraWork = box.value.decay > 0.99 ? Int(given.reduce(0, +)) * min(box.value.depth, TopK.greatestDepth) : 0
        try call.prepareToVisit(given.count * box.value.work + extraWork)
        reply.array(min(given.count + 1, itemCount))
        if !given.isEmpty {
            call.change(box, of: call.key(1), .module("topk.add")) { sketch in
                for (place, amount) in given.enumerated() {
                    let loser = sketch.add(UInt32(amount), to: arguments[2 + step * place])
                    if let loser { loser.withBytes { reply.bulk($0) } } else { reply.null() }
                }
            }
        }
        if given.count < itemCount { reply.error("TopK: increment must be an integer from 0 to 100,000") }
    }

    private static func asking(
        _ name: String,
        _ summary: String,
        _ answer: @escaping @Sendable (TopK, Bytes, ReplyBuffer) -> Void
    ) -> Command {
        .reading(name, summary, arity: .atLeast(3), "<item>...", in: group) { call throws(CommandError) in
            let sketch = try call.sketch(TopK.self).value
            try call.prepareToVisit(call.arguments.count * sketch.work)
            call.reply.array(call.arguments.count - 2)
            for index in 2..<call.arguments.count { answer(sketch, call.arguments[index], call.reply) }
        }
    }
}
