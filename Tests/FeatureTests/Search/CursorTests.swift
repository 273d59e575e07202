// FT.AGGREGATE with a cursor.

import ApusConfiguration
import ApusNodeSimulator
import Testing

@Suite struct `A cursor` {
    private let node = QueryNode("FT.CREATE i SCHEMA n NUMERIC")

    init() { for number in 0..<100 { node.call("HSET k\(number) n \(number) t old") } }

    @Test(
        arguments: [
            "", "FILTER @n%3==0", "LIMIT 5 60", "LIMIT 95 60", "LIMIT 0 0", "FILTER @n>40 LIMIT 3 20 APPLY @n+1 AS n",
            "LIMIT 0 50 FILTER @n>40", "SORTBY 2 @n DESC", "GROUPBY 1 @n", "FILTER @n<0",
        ],
        [1, 7, 100]
    )
    func `gives the rows of the query in full pages`(steps: String, count: Int) {
        let query = "FT.AGGREGATE i * LOAD 2 @n @t \(steps)"
        let (whole, first) = (node.call(query), node.call("\(query) WITHCURSOR COUNT \(count)"))

        let pages = node.pages(of: first, column: "n")

        #expect(Array(pages.joined()) == whole.column("n") && first[0][0] == whole[0])
        #expect(pages.dropLast().allSatisfy { $0.count == count })
        #expect(node.queryBytes == 0)
    }

    @Test func `reads each document when its page is read`() {
        let first = node.call("FT.AGGREGATE i @n:[0,3] LOAD 1 @t WITHCURSOR COUNT 2")

        for line in ["HSET k2 t new", "DEL k3", "HSET late n 1 t late"] { node.call(line) }

        #expect(node.pages(of: first, column: "t") == [["old", "old"], ["new"]])
    }

    @Test func `stays where it is if a read fails`() {
        let first = node.call("FT.AGGREGATE i @n:[0,3] LOAD 1 @x APPLY @x+@n AS sum WITHCURSOR COUNT 2")
        node.call("HSET k2 x text")

        #expect(node.call("FT.CURSOR READ i \(first[1].text)").error == "Invalid numeric value for the operator +")

        node.call("HSET k2 x 1")
        #expect(node.call("FT.CURSOR READ i \(first[1].text)")[0].column("n").sorted() == ["2", "3"])
    }

    @Test func `keeps its index if the alias moves, and fails if the index is dropped`() {
        for line in ["FT.ALIASADD a i", "FT.CREATE j PREFIX 1 none SCHEMA n NUMERIC"] { node.call(line) }
        let id = node.call("FT.AGGREGATE a * WITHCURSOR COUNT 2")[1].text

        node.call("FT.ALIASUPDATE a j")
        #expect(node.call("FT.CURSOR READ a \(id)")[0].elements.count == 3)

        node.call("FT.DROPINDEX i")
        #expect(node.call("FT.CURSOR READ a \(id)").error == "The index was dropped while the cursor was idle")
        node.call("FT.CREATE i PREFIX 1 other SCHEMA n NUMERIC")
        #expect(node.call("FT.CURSOR READ a \(id)").error == "The index was dropped while the cursor was idle")
        #expect(node.call("FT.CURSOR DEL a \(id)") == "OK" && node.queryBytes == 0)
    }
}
