// How indexes follow the changes of keys.

import ApusEngine
import ApusKeyspace
import ApusNodeSimulator
import ApusProtocol
import Testing

@testable import ApusSearch

@Suite struct `An index` {
    @Test func `hides keys and fields that have expired`() {
        let node = QueryNode("FT.CREATE i SCHEMA t TEXT g TAG", "HSET a t x1", "HSET b t x1 g y", "HSET c t x1")
        node.call("PEXPIRE a 30")
        node.call("HPEXPIRE b 30 FIELDS 1 t")

        node.node.advance(milliseconds: 60)

        #expect(node.keys("x1") == ["c"] && node.keys("@g:{y}") == ["b"])
    }

    @Test func `follows keys that are renamed, copied and moved`() {
        let node = QueryNode("FT.CREATE i PREFIX 1 p SCHEMA t TEXT", "HSET p1 t x1", "HSET p2 t x1", "HSET q t x1")

        for line in ["RENAME p1 other", "MOVE p2 1", "COPY q p3", "RENAME q p4"] { node.call(line) }

        #expect(node.keys("x1") == ["p3", "p4"])
    }

    @Test func `has the same matches as a model while sparse fields are written and merged`() {
        let fields = (0..<12).map { "f\($0) NUMERIC g\($0) TAG SORTABLE" }.joined(separator: " ")
        var (node, random, model) = (
            QueryNode("FT.CREATE i SCHEMA \(fields)"), SplitMix(state: 3), [String: (Int, Int)]()
        )
        for step in 1...1200 {
            let key = "k\(Int.random(in: 0..<500, using: &random))"
            // The first field is dense, and the others are sparse.
            let field = max(0, Int.random(in: -11..<12, using: &random))
            node.call("DEL \(key)")
            node.call("HSET \(key) f\(field) \(step) g\(field) v\(step)")
            model[key] = (field, step)
            guard step % 100 == 0 else { continue }
            if step % 300 == 0 { node.settle() }
            for field in [0, 1, 11] {
                let wanted = model.filter { $0.value.0 == field && $0.value.1 >= step / 2 }
                let query = "@f\(field):[\(step / 2) inf]"
                let rows = node.call(
                    "FT.AGGREGATE i",
                    query,
                    "SORTBY",
                    "1",
                    "@f\(field)",
                    "APPLY",
                    "@g\(field)",
                    "AS",
                    "g"
                )
                #expect(node.keys(query) == wanted.keys.sorted())
                #expect(rows.column("g") == wanted.values.map(\.1).sorted().map { "v\($0)" })
            }
        }
    }

    @Test func `finds a phrase where a model does, also with repeated words`() {
        var (node, random) = (QueryNode("FT.CREATE i STOPWORDS 0 SCHEMA t TEXT NOSTEM"), SplitMix(state: 5))
        func words(_ count: Int) -> [String] { (0..<count).map { _ in "w\(Int.random(in: 0..<3, using: &random))" } }
        let texts = (0..<300).map { words(1 + $0 % 12) }
        for (number, text) in texts.enumerated() { node.call("HSET \(number) t", text.joined(separator: " ")) }

        for phrase in (0..<40).map({ words(2 + $0 % 4) }) {
            let wanted = texts.indices.filter { number in
                texts[number].indices.contains { texts[number][$0...].starts(with: phrase) }
            }
            #expect(node.keys("\"\(phrase.joined(separator: " "))\"") == wanted.map { "\($0)" }.sorted())
        }
    }

    @Test func `takes no memory for the fields that a document lacks`() {
        func byteCount(fieldCount: Int) -> Int {
            let fields = (0..<fieldCount).map { "f\($0) NUMERIC" }.joined(separator: " ")
            let node = QueryNode("FT.CREATE i SCHEMA \(fields)")
            for number in 0..<2000 { node.call("HSET k\(number) f\(number % fieldCount) 1") }
            node.settle()
            return node.node.core.memory.indexBytes
        }

        #expect(byteCount(fieldCount: 50) < byteCount(fieldCount: 5) * 3 / 2)
    }

    @Test func `names the last documents that it cannot take, until they are repaired`() {
        let node = QueryNode("FT.CREATE i SCHEMA n NUMERIC v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2")
        for line in ["HSET a n abc", "HSET b v 12345", "HSET c n x", "HSET d n y", "HSET c n 1", "DEL d"] {
            node.call(line)
        }

        #expect(
            node.call("FT.INFO i")["failed_documents"] == [
                ["key", "b", "field", "v", "reason", "Expected 8 bytes, but found 5 bytes"],
                ["key", "a", "field", "n", "reason", "Expected a number, but found `abc`"],
            ]
        )
        for number in 0..<30 { node.call("HSET k\(number) n x") }
        #expect(
            node.call("FT.INFO i")["failed_documents"].elements.map { $0["key"].text }
                == (20..<30).reversed().map { "k\($0)" }
        )
    }

    @Test func `needs no ticks while nothing changes`() throws {
        let node = QueryNode("FT.CREATE i SCHEMA t TEXT", "HSET a t x1")
        let index = try #require(node.node.core.catalog.indexes.first)

        node.settle()
        let wasSettled = index.isSettled
        node.call("HSET b t x1")

        #expect(wasSettled && !index.isSettled)
    }
}

@Suite struct `An index of JSON` {
    private let node = QueryNode(
        #"FT.CREATE i ON JSON FILTER @n<100 SCORE_FIELD $.s SCHEMA $.a.n AS n NUMERIC $.l[*].t AS t TAG"#,
        #"JSON.SET k $ {"a":{"n":1,"x":1},"l":[{"t":"p"}],"x":[1],"s":1}"#
    )

    /// It counts the documents that were replaced, too.
    private var documentCount: Reply { node.call("FT.INFO i")["max_doc_id"] }

    @Test(arguments: [
        "JSON.SET k $.x 2", "JSON.SET k $.a.x 2", "JSON.SET k $.new 2", "JSON.ARRAPPEND k $.x 2", "JSON.DEL k $.a.x",
        #"JSON.MERGE k $ {"x":null}"#, "JSON.MSET k $.x 2 k $.a.x 2", "JSON.NUMINCRBY k .a.x 1", "JSON.CLEAR k $.x",
    ])
    func `does not read a document again if no field covers its change`(line: String) {
        node.call(#"JSON.SET other $ {"a":{"n":2}}"#)
        #expect(documentCount == "2")

        #expect(node.call(line).error == nil)

        #expect(documentCount == "2")
    }

    @Test(arguments: [
        "JSON.SET k $.a.n 7", #"JSON.SET k $.a {"n":7}"#, "JSON.SET k $..n 7", "JSON.NUMINCRBY k $.*.n 6",
        #"JSON.MERGE k $ {"a":{"n":7}}"#, #"JSON.MERGE k $.a {"n":7}"#, "JSON.MSET k $.x 2 k $.a.n 7",
        #"JSON.SET k $["a"]["\u006e"] 7"#,
    ])
    func `follows each change of a field`(line: String) {
        node.call(line)

        #expect(node.keys("@n:[7 7]") == ["k"])
    }

    @Test func `follows the members that a filter of a path looks at`() {
        let node = QueryNode(
            "FT.CREATE i ON JSON SCHEMA $.l[?(@>$.least)] AS n NUMERIC",
            #"JSON.SET k $ {"l":[1,5],"least":0}"#
        )

        node.call("JSON.SET k $.least 3")

        #expect(node.keys("@n:[1 1]").isEmpty && node.keys("@n:[5 5]") == ["k"])
    }

    @Test(arguments: 1...4, ["@price", "$.price"])
    func `loads numbers as numbers`(dialect: Int, property: String) {
        let node = QueryNode("FT.CREATE i ON JSON SCHEMA $.price AS price NUMERIC")
        for price in ["9", "10.0", "200"] { node.call(#"JSON.SET k\#(price) $ {"price":\#(price)}"#) }
        func column(_ steps: String, _ name: String) -> [String] {
            node.call("FT.AGGREGATE i * LOAD 3 \(property) AS p \(steps) DIALECT \(dialect)").column(name)
        }

        #expect(column("APPLY @p*2 AS twice SORTBY 2 @p ASC", "twice") == ["18", "20", "400"])
        #expect(column("GROUPBY 0 REDUCE SUM 1 @p AS sum", "sum") == ["219"])
        #expect(column("FILTER @p>100", "p") == [dialect < 3 ? "200" : "[200]"])
    }

    @Test(arguments: ["7", "1.5", "9007199254740993"]) func `takes the text of a number as a payload`(number: String) {
        let node = QueryNode("FT.CREATE i ON JSON PAYLOAD_FIELD $.p SCHEMA $.t TAG", #"JSON.SET k $ {"p":\#(number)}"#)

        #expect(node.call("FT.SEARCH i * NOCONTENT WITHPAYLOADS") == ["1", "k", .text(number)])
    }

    @Test func `keeps large integers apart, with all their digits`() {
        let (node, ids) = (QueryNode("FT.CREATE i ON JSON SCHEMA $.t TAG"), ["9007199254740992", "9007199254740993"])
        for id in ids { node.call(#"JSON.SET k\#(id) $ {"id":\#(id)}"#) }

        #expect(node.call("FT.AGGREGATE i * LOAD 3 $.id AS id GROUPBY 1 @id").column("id").sorted() == ids)
    }
}

@Suite struct `A table of prefixes` {
    @Test(arguments: 0..<20 as Range<UInt64>) func `finds each index once that covers a key`(seed: UInt64) {
        var random = SplitMix(state: seed)
        func word(atMost length: Int) -> [UInt8] {
            (0..<Int.random(in: 0...length, using: &random)).map { _ in [0, 97, 255].randomElement(using: &random) ?? 0
            }
        }
        let indexes = (0..<12).map { number in (prefixes: (0...number % 3).map { _ in word(atMost: 5) }, item: number) }
        let table = PrefixTable(indexes)

        for key in (0..<100).map({ _ in word(atMost: 6) }) {
            var found: [Int] = []
            key.withBytes { table.forEach(covering: $0) { found.append($0) } }
            #expect(found.sorted() == indexes.filter { $0.prefixes.contains(where: key.starts(with:)) }.map(\.item))
        }
    }
}
