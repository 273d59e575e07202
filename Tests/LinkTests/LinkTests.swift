// Tests a link whose peer is the other end of a pair of sockets.

import ApusCluster
import ApusProtocol
import ApusSystem
import Testing

@testable import ApusLink

@Suite struct `A link` {
    private let link: Link
    private let peer: Link

    init() throws {
        let (near, far) = try Transport.pair()
        (link, peer) = (Link(near), Link(far))
    }

    private var blocking: BlockingLink { BlockingLink(link, timeoutMilliseconds: 100) }

    private func peerSends(_ text: some StringProtocol) {
        peer.queue(Array(text.utf8))
        peer.flush()
    }

    private func failure(of body: () throws -> Void) -> String {
        do { try body() } catch { return String("\(error)".prefix { $0 != "(" }) }
        return "none"
    }

    @Test func `keeps what a full socket does not take, and sends it in order`() {
        let requests: [Request] = [["SET", "k", [UInt8](repeating: 7, count: 4 << 20)], ["GET", "k"]]
        for request in requests { link.queue(request) }
        link.flush()
        #expect(link.unsentByteCount > 0)

        while peer.read() > 0 { link.flush() }

        var received: [[[UInt8]]] = []
        _ = peer.takeCommands(upTo: .max) { words, _ in received.append((0..<words.count).map { words[$0].array }) }
        #expect(received == requests.map(\.words))
    }

    @Test func `keeps the last words of a peer that has gone`() throws {
        peerSends("-ERR max number of clients reached\r\n")
        peer.close()

        link.queue(["PING"])
        link.flush()

        #expect(link.isClosed)
        #expect(try link.takeReply() == .error("ERR max number of clients reached"))
    }

    @Test func `returns a line when it is complete`() throws {
        peerSends("+OK\r\n+O")
        _ = link.read()
        #expect(try [link.takeLine()?.text, link.takeLine()?.text] == ["+OK", nil])

        peerSends("K\r\n")
        _ = link.read()
        #expect(try link.takeLine()?.text == "+OK")
    }

    @Test func `does not accept an endless line`() {
        peerSends(String(repeating: "+", count: 100_000))

        #expect(failure { _ = try blocking.line() } == "unexpected")
    }

    @Test func `tells silence from an end, and from too large a reply`() {
        #expect(failure { _ = try blocking.pipeline([["PING"]]) } == "timeout")
        peerSends("$100\r\n0123456789")
        #expect(failure { _ = try blocking.pipeline([["PING"]], byteLimit: 10) } == "oversizedReply")
        _ = peer.read()
        peer.close()
        #expect(failure { try blocking.receive() } == "closed")
    }

    @Test(arguments: [
        ("+OK\r\n", "none"), ("-WRONGNODE\r\n", "otherNode"), ("-ERR\r\n-NOPERM\r\n", "unconfirmedNode"),
        ("-ERR\r\n$40\r\n\(String(repeating: "a", count: 40))\r\n", "none"),
        ("-ERR\r\n$40\r\n\(String(repeating: "b", count: 40))\r\n", "otherNode"),
        ("-ERR\r\n-ERR This instance has cluster support disabled\r\n", "otherNode"),
    ])
    func `checks the id of its peer`(answers: String, expected: String) throws {
        let id = try #require(NodeID(String(repeating: "a", count: 40)))
        peerSends(answers)

        #expect(failure { try blocking.requireNode(id) } == expected)
    }

    @Test func `downloads a file of known size, and leaves the changes after it`() throws {
        peerSends("\n\n$5\r\nREDIS*1\r\n")
        let download = try SnapshotDownload(on: blocking)

        #expect(try [download.nextPiece()?.text, download.nextPiece()?.text] == ["REDIS", nil])
        #expect(link.unread.text == "*1\r\n")
    }

    @Test(arguments: 1...40)
    func `finds an end mark that arrives in two pieces`(lateCount: Int) throws {
        let (file, mark) = (String(repeating: "f", count: 50), String(repeating: "m", count: 40))
        peerSends("$EOF:\(mark)\r\n\(file)\(mark.dropLast(lateCount))")
        let download = try SnapshotDownload(on: blocking)
        var received = try #require(try download.nextPiece()).text

        peerSends(mark.suffix(lateCount))
        while let piece = try download.nextPiece() { received += piece.text }

        #expect(received == file)
        #expect(link.unread.isEmpty)
    }

    @Test(arguments: ["$-1", "$EOF:short", "$99999999999999999999", "+5", "-ERR no"])
    func `refuses another line before a file`(line: String) {
        peerSends(line + "\r\n")

        #expect(failure { _ = try SnapshotDownload(on: blocking) } == "unexpected")
    }
}
