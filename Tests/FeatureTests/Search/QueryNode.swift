// A node with search and time series in this process, and a client that reads its replies.

import ApusCommands
import ApusEngine
import ApusKeyspace
import ApusNodeSimulator
import ApusProtocol
import ApusTimeSeries

@testable import ApusSearch

/// A reply in RESP2. Numbers are texts, too.
enum Reply: Equatable, ExpressibleByStringLiteral, ExpressibleByArrayLiteral {
    case null
    case text(String)
    case error(String)
    case list([Reply])

    init(stringLiteral text: String) { self = .text(text) }
    init(arrayLiteral elements: Reply...) { self = .list(elements) }

    fileprivate init(_ bytes: inout ArraySlice<UInt8>) {
        let line = bytes.prefix { $0 != 13 }
        let rest = String(decoding: line.dropFirst(), as: UTF8.self)
        bytes = bytes.dropFirst(line.count + 2)
        switch (line.first.map(Unicode.Scalar.init), Int(rest)) {
        case ("-", _): self = .error(rest)
        case ("$", -1), ("*", -1): self = .null
        case ("$", let count?):
            self = .text(String(decoding: bytes.prefix(count), as: UTF8.self))
            bytes = bytes.dropFirst(count + 2)
        case ("*", let count?): self = .list((0..<count).map { _ in Reply(&bytes) })
        default: self = .text(rest)
        }
    }

    var elements: [Reply] { if case .list(let elements) = self { elements } else { [] } }
    var text: String { if case .text(let text) = self { text } else { "" } }
    var error: String? { if case .error(let text) = self { text } else { nil } }

    subscript(index: Int) -> Reply { index < elements.count ? elements[index] : .null }

    /// The value after a name in a list of pairs.
    subscript(name: String) -> Reply { elements.firstIndex(of: .text(name)).map { self[$0 + 1] } ?? .null }

    /// The values of one column in the rows of FT.AGGREGATE.
    func column(_ name: String) -> [String] { elements.dropFirst().map { $0[name].text } }
}

struct QueryNode {
    static let refusal = Reply.error(QueryMemory.refusal.message.map { "\($0)" } ?? "")

    let node = TestNode(features: [.search, .timeSeries])
    private let client: TestClient

    init(_ lines: String...) {
        client = node.client()
        for line in lines { call(line) }
    }

    var queryBytes: Int { node.core.memory.queries.usedBytes }

    /// Sends the words of a line, and further arguments that may have spaces.
    @discardableResult
    func call(_ line: String, _ arguments: String...) -> Reply {
        let words = line.split(separator: " ").map(String.init) + arguments
        let request = words.reduce("*\(words.count)\r\n") { $0 + "$\($1.utf8.count)\r\n\($1)\r\n" }
        var bytes = Array(request.utf8).withBytes(client.send)[...]
        if bytes.isEmpty {
            node.runThreads()
            bytes = (node.takeLateReply(of: client.session) ?? [])[...]
        }
        return Reply(&bytes)
    }

    /// The sorted keys that a query of the index `i` finds.
    func keys(_ query: String) -> [String] {
        call("FT.SEARCH i", query, "NOCONTENT", "LIMIT", "0", "10000", "DIALECT", "2").elements.dropFirst()
            .map(\.text).sorted()
    }

    /// Reads a cursor to its end, and returns one column for each page.
    func pages(of first: Reply, column name: String) -> [[String]] {
        var (pages, reply) = ([first[0].column(name)], first)
        while reply[1] != "0", reply.error == nil {
            reply = call("FT.CURSOR READ i \(reply[1].text)")
            pages.append(reply[0].column(name))
        }
        return pages
    }

    /// Lets the indexes do their background work until none is left.
    func settle() {
        for _ in 0..<8 {
            node.core.catalog.tick(node.executors[0].call)
            node.deliver()
        }
    }
}
