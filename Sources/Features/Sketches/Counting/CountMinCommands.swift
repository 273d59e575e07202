// The commands of count-min sketches.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol
internal import Glibc

enum CountMinCommands {
    private static let group = Command.Group("cms")

    static let all: [Command] = [
        .writing(
            "cms.initbydim",
            "Creates a count-min sketch of a size.",
            arity: .atLeast(4),
            "<width:integer> <depth:integer>",
            in: group,
            traits: .takesSize
        ) { call throws(CommandError) in
            let cellSize = try cellSize(call)
            var options = OptionReader(call, from: 2)
            let width = try options.integer(in: 1...Int64.max, orThrow: .text("CMS: invalid width"))
            let depth = try options.integer(
                in: 1...Int64(Limit.depths.upperBound),
                orThrow: .text("CMS: invalid depth")
            )
            try call.require(depth, atMost: CountMin.greatestDepth, "CMS: invalid depth, the limit is 2,048")
            try create(width: Double(width), depth: depth, cellSize, call)
        },
        .writing(
            "cms.initbyprob",
            "Creates a count-min sketch whose error exceeds a share of the total only with a given probability.",
            arity: .atLeast(4),
            "<error:double> <probability:double>",
            in: group,
            traits: .takesSize
        ) { call throws(CommandError) in
            let cellSize = try cellSize(call)
            guard let error = call.number(call.arguments[2]), error > 0, error < 1 else {
                throw .text("CMS: invalid overestimation value")
            }
            guard let probability = call.number(call.arguments[3]), probability > 0, probability < 1 else {
                throw .text("CMS: invalid prob value")
            }
            let depth = max(1, Int((-log2(probability)).rounded(.up)))
            try create(width: (2 / error).rounded(.up), depth: depth, cellSize, call)
        },
        .writing(
            "cms.incrby",
            "Raises the counts of items, and returns their estimates.",
            arity: .atLeast(4),
            "items{<item> <increment:integer>}...",
            in: group,
            increase
        ),
        .reading("cms.query", "Returns the estimated counts of items.", arity: .atLeast(3), "<item>...", in: group) {
            call throws(CommandError) in
            let sketch = try call.sketch(CountMin.self).value
            try call.prepareToVisit(call.arguments.count * sketch.depth / 4)
            call.reply.array(call.arguments.count - 2)
            for index in 2..<call.arguments.count {
                call.reply.integer(Int(sketch.estimate(of: call.arguments[index])))
            }
        },
        Command(
            "cms.merge",
            "Replaces a count-min sketch by the weighted sum of others.",
            arity: .atLeast(4),
            keys: .one(at: 1, [.readWrite, .update]),
            .counted(at: 2, [.readOnly, .access]),
            flags: [.write, .denyoom],
            group: group,
            since: "8.0.0",
            complexity: "O(N) where N is the number of counters in all sources",
            syntax: "<destination:key> <numkeys:integer> <source:key>... [WEIGHTS <weight:integer>...]",
            merge
        ),
        .reading(
            "cms.info",
            "Returns the size and the total of a count-min sketch.",
            arity: .exactly(2),
            in: group,
            isFast: true
        ) { call throws(CommandError) in
            let sketch = try call.sketch(CountMin.self).value
            call.reply.facts([("width", sketch.width), ("depth", sketch.depth), ("count", Int(sketch.total))])
        },
    ]

    /// Reads the option CELL_SIZE, which Redis 8.12 passes on to its replicas and files.
    private static func cellSize(_ call: Call) throws(CommandError) -> Int {
        guard call.arguments.count > 4 else { return CountMin.usualCellSize }
        guard call.host.isReplaying, call.arguments.count == 6 else { throw .wrongArity }
        guard call.arguments[4].isWord("CELL_SIZE"), let size = Int(call.arguments[5].text),
            CountMin.cellSizes.contains(size)
        else { throw .syntax }
        return size
    }

    private static func create(width: Double, depth: Int, _ cellSize: Int, _ call: Call) throws(CommandError) {
        try call.create("cms.init") { () throws(CommandError) in
            try CountMin(width: width, depth: depth, cellSize: cellSize, call.checkedSize)
        }
    }

    @Sendable private static func increase(_ call: Call) throws(CommandError) {
        guard call.arguments.count % 2 == 0 else { throw .wrongArity }
        let box = try call.changeableSketch(CountMin.self)
        var amounts: [Int64] = []
        for index in stride(from: 3, to: call.arguments.count, by: 2) {
            amounts.append(try call.integer(index, orThrow: .text("CMS: Cannot parse number")))
        }
        guard amounts.allSatisfy({ $0 >= 0 }) || call.host.isReplaying else {
            throw .text("CMS: Number cannot be negative")
        }
        try call.prepareToVisit(amounts.count * box.value.depth / 4)
        call.reply.array(amounts.count)
        call.change(box, of: call.key(1), .module("cms.incrby")) { sketch in
            for (place, amount) in amounts.enumerated() {
                if let estimate = sketch.add(amount, to: call.arguments[2 + 2 * place]) {
                    call.reply.integer(Int(estimate))
                } else if call.host.isReplaying {
                    call.reply.null()  // The primary has refused this item, too, and has passed on the whole command.
                } else {
                    call.reply.error("CMS: INCRBY overflow")
                }
            }
        }
    }

    @Sendable private static func merge(_ call: Call) throws(CommandError) {
        let (box, wrongCount) = (
            try call.changeableSketch(CountMin.self), CommandError.text("CMS: wrong number of keys")
        )
        let count = try call.integer(2, in: 1...Int64(call.arguments.count - 3), orThrow: wrongCount)
        var options = OptionReader(call, from: 3 + count)
        let hasWeights = options.take("WEIGHTS")
        guard call.arguments.count - options.index == (hasWeights ? count : 0) else {
            throw .text("CMS: wrong number of keys/weights")
        }
        var terms: [(sketch: CountMin, weight: Int64)] = []
        for index in 3..<3 + count {
            let weight =
                hasWeights ? try options.integer(in: .min ... .max, orThrow: .text("CMS: invalid weight value")) : 1
            terms.append((try call.sketch(CountMin.self, at: index).value, Int64(weight)))
        }
        let (width, depth) = (box.value.width, box.value.depth)
        guard terms.allSatisfy({ $0.sketch.width == width && $0.sketch.depth == depth }) else {
            throw .text("CMS: width/depth is not equal")
        }
        guard terms.allSatisfy({ $0.sketch.cellSize == box.value.cellSize }) else {
            throw .text("CMS: cell size is not equal")
        }
        try call.prepareToVisit(width * depth / 4 * min(count, 1024))
        guard let sum = box.value.sum(of: terms) else { throw .text("CMS: MERGE overflow") }
        call.change(box, of: call.key(1), .module("cms.merge")) { $0 = sum }
        call.reply.ok()
    }
}
