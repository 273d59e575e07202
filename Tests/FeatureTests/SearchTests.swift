// The parts of search that read bytes from files, other nodes and clients, with mutated input.

import ApusCommands
import ApusKeyspace
import ApusPersistence
import ApusProtocol
import ApusScatterGather
import ApusVectorSets
import Testing

@testable import ApusSearch

private func words(_ line: String) -> [[UInt8]] { line.split(separator: " ").map { Array($0.utf8) } }

private func definition(_ words: [[UInt8]]) throws -> Definition {
    try OptionReader.reading(words) { try Definition(&$0) }
}

private let sample = words(
    """
    i TEMPORARY 60 \
    ON JSON PREFIX 2 a b FILTER @n>1 LANGUAGE german SCORE 0.5 STOPWORDS 1 x NOFREQS SCHEMA $.t AS t TEXT WEIGHT 2 \
    SORTABLE $.g AS g TAG SEPARATOR ; CASESENSITIVE $.n AS n NUMERIC INDEXMISSING $.l AS l GEO $.v AS v VECTOR HNSW 8 \
    TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2 M 4 $.p AS p TEXT PHONETIC dm:es $.s AS s GEOSHAPE FLAT $.w AS w VECTOR \
    SVS-VAMANA 8 TYPE FLOAT16 DIM 8 DISTANCE_METRIC IP COMPRESSION LeanVec8x8
    """
)

/// Returns copies with a few changed bytes, or without their end.
private func mutations(of bytes: [UInt8], count: Int) -> [[UInt8]] {
    var random = SplitMix(state: 49)
    return (0..<count).map { number in
        var copy = bytes
        for _ in 0...number % 3 {
            let choices = [0, 1, 2, 4, 0x7F, 0x80, 0xFF, UInt8.random(in: 0 ... .max, using: &random)]
            copy[Int.random(in: copy.indices, using: &random)] = choices.randomElement(using: &random) ?? 0
        }
        return number % 7 == 0 ? Array(copy.prefix(Int.random(in: copy.indices, using: &random))) : copy
    }
}

@Suite struct `The definition of an index` {
    @Test func `is the same after it was stored, or sent as commands`() throws {
        var original = try definition(sample)
        #expect(try definition(Array(original.commands[0].dropFirst())) == original)

        (original.aliases, original.synonyms) = (words("one two"), [Array("car".utf8): words("g h")])
        #expect(try Definition(encoded: original.encoded) == original)
        #expect(
            try Definition.read(Definition.moduleData(of: [original, original])).definitions == [original, original]
        )
    }

    @Test func `is refused or can be stored again if its bytes are damaged`() throws {
        let schemas = mutations(of: try definition(sample).encoded, count: 1000).compactMap {
            try? Schema(Definition(encoded: $0))
        }

        #expect((10..<900).contains(schemas.count))
        for schema in schemas {
            #expect(try Definition(encoded: schema.definition.encoded).name == schema.definition.name)
        }
    }
}

@Suite struct `The parsers of search` {
    @Test(arguments: 1...4) func `accept or refuse a mutated query`(dialect: Int) throws {
        let schema = try Schema(definition(sample))
        var options = QueryOptions(SearchSettings(dialect: dialect), schema)
        options.parameters = [[0x71]: [UInt8](repeating: 1, count: 8)]
        let text = #"(@t:("a b"|ab* -%cd%)=>{$weight:2} ~@g:{x\ y|z*} @n:[(1 inf] @l:[1 2 3 km])"#
        let query = Array((dialect == 1 ? text : text + "=>[KNN 2 @v $q AS d]").utf8)
        #expect(try QueryParser.parse(query, schema, options).root.hasWords)

        let accepted = mutations(of: query, count: 500).compactMap { try? QueryParser.parse($0, schema, options) }

        #expect(!accepted.isEmpty && accepted.allSatisfy { !$0.explanation(schema).isEmpty })
    }

    @Test func `accept or refuse a mutated expression`() throws {
        let text = Array(#"case(@a%3>=1&&!exists(@b),substr(format("%s",2^@a),0,2),timefmt(1e9))"#.utf8)
        func value(of text: [UInt8]) throws -> Value {
            try ExpressionParser.parse(text, parameters: [:]) { $0 == [0x61] ? 0 : 1 }
                .evaluate(Row(key: [], values: [.number(7)]), Budget(isQuick: false))
        }
        #expect(try value(of: text) == .text(Array("12".utf8)))

        #expect((1..<900).contains(mutations(of: text, count: 1000).count { (try? value(of: $0)) != nil }))
    }
}

@Suite struct `The answer of a shard` {
    @Test func `arrives whole, and does no harm if it is damaged`() throws {
        var part = ShardResult()
        (part.total, part.statistics.frequencies) = (7, [[1]: 2])
        part.lists = [[Row(key: [1], values: [.missing, .number(0.5), .list([.null, .text([2])])])]]
        part.lists[0][0].fields = [.matches(first: .literal(1, text: Array("1.0")), array: Array("[1.0]"))]
        part.laterKeys = try KeyList(packed: [1, 0, 0, 0, 7, 0, 0, 0, 0])
        func unpack(_ bytes: [UInt8]) throws -> ShardResult {
            try bytes.withBytes(ShardResult.init(packed:)).unpackingRows(Budget(isQuick: false))
        }

        let packed = part.packed(knowsJSON: true)
        #expect(try unpack(packed).packed(knowsJSON: true) == packed)
        #expect(mutations(of: packed, count: 1000).compactMap { try? unpack($0) }.allSatisfy { $0.total >= 0 })
    }
}

@Suite struct `A saved graph` {
    private let settings: VectorSettings
    private let records = (0..<60).map { [Double($0 % 8), Double($0 / 8)] }
    private var store: VectorStore

    init() throws {
        settings = try #require(definition(sample).fields.lazy.compactMap(\.vector).first)
        store = VectorStore(settings)
        for vector in records { _ = store.replace([], by: [settings.measure.record(of: vector)], of: 1) }
    }

    private func saved() -> [UInt8] {
        var store = store
        while store.backlog > 0 { store.adopt(store.linking()()) }
        return SavedGraph.encode(store.linked.graph, identity: 1)
    }

    @Test func `is used for the vectors that are left, unless too many are gone`() throws {
        let graph = try #require(SavedGraph(saved()))

        #expect(try graph.restore(store.waiting.filter { $0.key >= 10 }, settings).added.sorted() == Array(10..<60))
        #expect(throws: SearchError.self) { try graph.restore(store.waiting.filter { $0.key >= 30 }, settings) }
    }

    @Test func `is refused or usable if it is damaged, even with a right checksum`() throws {
        let query = settings.measure.record(of: [1, 1])
        for damaged in mutations(of: saved().dropLast(8), count: 200) {
            let checksum = damaged.withBytes(CRC64.checksum)
            let bytes = damaged + (0..<8).map { UInt8(truncatingIfNeeded: checksum >> (8 * $0)) }
            guard let graph = try? SavedGraph(bytes)?.restore(store.waiting, settings).linked.graph else { continue }
            let nodes = query.withBytes { graph.nearest(to: $0, count: 3, ef: 10, stepLimit: 1000, where: nil) }
            #expect(nodes?.allSatisfy { $0 < graph.count } != false)
        }
    }
}

@Suite struct `Stored suggestions` {
    @Test func `have the same texts as a dictionary, and find all with a prefix`() {
        var (random, suggestions, model) = (SplitMix(state: 1), Suggestions(), [[UInt8]: Float]())
        for step in 0..<2500 {
            let text = Array("\(step % 2 == 0 ? "a" : "A")\(Int.random(in: 0..<700, using: &random))".utf8)
            model[text] = step % 5 == 0 ? nil : Float(step)
            if let score = model[text] {
                suggestions.store(.init(text, score: score))
            } else {
                suggestions.remove(text)
            }
        }
        suggestions.checkInvariants()

        #expect(suggestions.count == model.count && model.allSatisfy { suggestions.find($0.key)?.score == $0.value })
        for prefix in words("a a1 a35 a699 b") {
            let found = suggestions.chunks(beginningWith: prefix).joined().count { $0.lowered.starts(with: prefix) }
            #expect(found == model.keys.count { $0.lowered.starts(with: prefix) })
        }
    }
}
