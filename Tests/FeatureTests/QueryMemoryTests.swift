// The one budget of a node for queries, cursors, JSON paths and ranges of time series.

import ApusConfiguration
import ApusNodeSimulator
import Testing

@Suite struct `The memory of queries` {
    private let node = QueryNode("FT.CREATE i PREFIX 1 k SCHEMA n NUMERIC")
    private let text = String(repeating: "x", count: 4000)

    /// The documents have twice the size of the budget.
    init() {
        node.node.configure { $0.queryMemoryLimit = 1 << 20 }
        for number in 0..<500 { node.call("HSET k\(number) n \(number) t \(number)\(text)") }
    }

    @Test(arguments: [
        "FT.SEARCH i * LIMIT 0 500", "FT.AGGREGATE i * LOAD *", "FT.AGGREGATE i * LOAD 1 @t SORTBY 1 @t",
        "FT.AGGREGATE i * LOAD 1 @t GROUPBY 1 @t LIMIT 0 1", "FT.AGGREGATE i * LOAD 1 @t GROUPBY 0 REDUCE TOLIST 1 @t",
        "FT.AGGREGATE i * LOAD 1 @t SORTBY 1 @n WITHCURSOR COUNT 1",
        #"FT.AGGREGATE i * LIMIT 0 100 LOAD 1 @t APPLY format("%s%s%s",@t,@t,@t) AS t"#,
    ])
    func `refuses a query that needs more, and is free again`(line: String) {
        #expect(node.call(line) == QueryNode.refusal)
        #expect(node.queryBytes == 0)
    }

    @Test(arguments: [
        "FT.AGGREGATE i * LOAD 1 @t GROUPBY 0 REDUCE COUNT 0", "FT.AGGREGATE i * LOAD * SORTBY 2 @n DESC MAX 5",
        "FT.AGGREGATE i * LOAD * FILTER @n==7", "FT.SEARCH i * LIMIT 490 10",
    ])
    func `counts only the rows that a query keeps`(line: String) { #expect(node.call(line).error == nil) }

    @Test func `refuses one row that repeats a value, or all parts of a document`() {
        let aliases = (0..<400).map { "@t AS t\($0)" }.joined(separator: " ")
        let nested =
            String(repeating: "[", count: 100) + "\"\(text)\(text)\(text)\"" + String(repeating: "]", count: 100)
        for line in ["FT.CREATE j ON JSON SCHEMA $.t TAG", "JSON.SET j $ \(nested)"] { node.call(line) }

        #expect(node.call("FT.AGGREGATE i @n:[0,0] LOAD 1200 \(aliases)") == QueryNode.refusal)
        #expect(node.call("FT.SEARCH j * RETURN 1 $..* DIALECT 3") == QueryNode.refusal)
    }

    @Test func `suffices for the export of a larger index`() {
        let first = node.call("FT.AGGREGATE i * LOAD * WITHCURSOR COUNT 50")

        #expect(node.queryBytes < 8000)
        #expect(node.pages(of: first, column: "n").joined().count == 500)
    }

    @Test func `serves small queries and writes while cursors hold all that they may`() {
        let query = "FT.AGGREGATE i @n:[0,15] LOAD * SORTBY 1 @n WITHCURSOR COUNT 1"
        let replies = (0..<20).map { _ in node.call(query) }
        node.call("JSON.SET j $ [\(Array(repeating: "0", count: 8000).joined(separator: ","))]")

        #expect(replies.first?.error == nil && replies.last == QueryNode.refusal)
        #expect(node.call("FT.SEARCH i * LIMIT 0 5").elements.count == 11)
        #expect(node.call("JSON.SET j $[*] 1") == "OK")
    }

    @Test func `refuses a path that selects a document many times, but not the document`() {
        node.call("JSON.SET j $ [\"\(String(repeating: text, count: 300))\"]")

        #expect(node.call("JSON.GET j $").error == nil)
        #expect(node.call("JSON.GET j $[0,0,0,0]") == QueryNode.refusal)
        #expect(node.queryBytes == 0)
    }

    @Test(arguments: ["TS.RANGE s - +", "TS.MRANGE - + FILTER a=b"], ["", "AGGREGATION sum 1 EMPTY"])
    func `refuses a range with too many rows`(line: String, options: String) {
        node.call("TS.CREATE s LABELS a b")
        let times = options.isEmpty ? Array(1...15_000) : [1, 900_000]
        node.call("TS.MADD " + times.map { "s \($0) 1" }.joined(separator: " "))
        let words = line.split(separator: "+")
        func reply(_ more: String) -> Reply {
            node.call("\(words[0]) + \(options) \(more) \(words.dropFirst().joined())")
        }

        #expect(reply("") == QueryNode.refusal)
        #expect(reply("COUNT 100").error == nil && node.queryBytes == 0)
    }
}
