// Selects values by the examples of RFC 9535, and by the extensions of Redis.

import ApusCluster
import ApusProtocol
import Testing

@testable import ApusJSON

@Suite struct `A JSON path` {
    /// From section 2.3.5.3.
    private static let sample = """
        {"a":[3,5,1,2,4,6,{"b":"j"},{"b":"k"},{"b":{}},{"b":"kilo"}],"o":{"p":1,"q":2,"r":3,"s":5,"t":{"u":6}},"e":"f"}
        """

    private func select(_ path: [UInt8], in json: String = sample) throws -> String {
        let root = try Piece(json: json).node
        var work = Work(documentBytes: root.usedBytes, longestString: 1 << 20)
        let nodes = try path.withBytes { try Path($0).query.nodes(in: root, work: &work) }
        return nodes.map(\.value.json).joined(separator: " ")
    }

    @Test(arguments: [
        ("$.a[?@.b == 'kilo']", #"{"b":"kilo"}"#), ("$.a[?@>3.5]", "5 4 6"), ("$[?@[?@.b]][0]", "3"),
        ("$.o[?@<3, ?@<3]", "1 2 1 2"), (#"$.a[?@<2 || @.b == "k"]"#, #"1 {"b":"k"}"#),
        (#"$.a[?match(@.b, "[jk]")].b"#, #""j" "k""#), (#"$.a[?search(@.b, "[jk]")].b"#, #""j" "k" "kilo""#),
        ("$.o[?@>1 && @<4]", "2 3"), ("$.o[?@.u || @.x]", #"{"u":6}"#), ("$.a[?@.b == $.x]", "3 5 1 2 4 6"),
        ("$.a[5:1:-2]", "6 2"), ("$.a[:2]", "3 5"), ("$.a[::0]", ""), ("$..u", "6"), ("$.a[-10,-11]", "3"),
        ("$.a[?length(@.b) == 4].b", #""kilo""#), ("$[?count(@.*) == 5].p", "1"), ("$[?value(@..u) == 6].q", "2"),
        ("$.o[?!(@ < 5) && !@.u]", "5"), (#"$ ["\u0065"]"#, #""f""#),
        // Redis
        ("a[1]", "5"), (".o.t.u", "6"), ("['e']", #""f""#), ("$.a.[0]", "3"),
        ("$.a[?(@.b =~ '(?i)^K.')].b", #""kilo""#),
    ])
    func `selects what the standard says`(path: String, values: String) throws {
        #expect(try select(Array(path.utf8)) == values)
    }

    @Test(arguments: [
        "", "$.", "$..", "$[", "$[]", "$[01]", "$[-0]", "$[9007199254740992]", "$['a", "$.a ", "$[?1]", "$[?@.* == 1]",
        "$[?length(@)]", "$[?match(@, 'a') == true]", "$[?count(1) == 1]", "$[?other(@)]", #"$["\'"]"#,
        "$[?" + String(repeating: "(", count: 40) + "@" + String(repeating: ")", count: 40) + "]",
    ])
    func `is refused if it is malformed`(path: String) {
        let error = #expect(throws: JSONError.self) { try select(Array(path.utf8)) }

        guard case .invalidPath = error else { return _ = Issue.record("\(error as Any)") }
    }

    @Test func `is refused if it needs too much work`() throws {
        let root = try Piece(json: String(repeating: "[", count: 100) + String(repeating: "]", count: 100)).node
        var work = Work(documentBytes: root.usedBytes, longestString: 1 << 20)
        try work.spend(1_990_000)

        let error = #expect(throws: JSONError.self) {
            try Array("$..*..*..*".utf8).withBytes { try Path($0).query.nodes(in: root, work: &work) }
        }

        #expect("\(error as Any)".contains("ERR the path needs too much work"))
    }

    @Test func `of random tokens is refused, or finds its values again by their locations`() throws {
        let tokens = """
            . .. .a .o .b .* [ ] [0] [-1] [1:] [::-3] [*] ['t','b'] [?@ [?@.b [?(@.u ]] )] , : ! && || == <= =~ @ $ 1 -1 \
            'k' "[" 9007199254740991 1e400 length( count(@.*) match(@,'.') \\ é
            """.split(separator: " ")
        let root = try Piece(json: Self.sample).node
        var (random, work, foundCount) = (SeededGenerator(seed: 4), Work(), 0)
        for _ in 0..<20_000 {
            let text = "$" + (0...random.next() % 4).compactMap { _ in tokens.randomElement(using: &random) }.joined()
            guard let query = Array(text.utf8).withBytes({ try? Path($0).query }) else { continue }
            let values = try query.nodes(in: root, work: &work).map(\.text)
            foundCount += values.count
            #expect(
                try query.locations(in: root, work: &work).compactMap { root.descendant($0)?.text } == values,
                "\(text)"
            )
        }
        #expect(foundCount > 1000)
    }
}
