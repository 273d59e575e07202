// Tests the formats of a gateway link, also with damaged bytes.

import ApusCluster
import ApusEngine
import ApusProtocol
import ApusSystem
import Testing

@testable import ApusGateway

/// One of each type of the specification of RESP3.
private let replies =
    [
        "+OK", "-ERR", ":-1", "$-1", "*-1", "*0", "$3 a*b", "_", "#t", ",1.5", "(123", "!3 ERR", "=7 txt:abc",
        "*2 *1 :1 $1 @", "%1 +k ~2 :1 :2", "|1 +ttl :3 *1 :1", ">2 +a +b",
    ].map(\.resp) + ["$0\r\n\r\n".bytes, "$4\r\n\r\n\r\n\r\n".bytes]

@Suite struct `A reply scanner` {
    @Test(arguments: [1, 2, 7, 1000])
    func `finds each reply, however the bytes arrive`(pieceCount: Int) throws {
        let all = Array(replies.joined())
        var (scanner, found) = (ReplyScanner(), [[UInt8]]())
        for end in Array(stride(from: 0, to: all.count, by: pieceCount)) + [all.count] {
            while let range = try all.withBytes({ try scanner.next(in: $0[0..<end]) }) {
                found.append(Array(all[range]))
            }
        }
        #expect(found == replies)
    }

    @Test func `tells nulls from other replies`() {
        #expect(replies.filter { $0.withBytes { $0.isNull } } == ["$-1".resp, "*-1".resp, "_".resp])
    }

    @Test(arguments: ["$-2", "*x", "$9223372036854775807", "%281474976710656"])
    func `refuses a wrong length`(text: String) {
        var scanner = ReplyScanner()
        #expect(throws: ReplyScanner.Malformed.self) { try text.resp.withBytes { try scanner.next(in: $0) } }
    }

    @Test func `returns only adjacent parts of damaged bytes`() {
        for seed in 0..<3000 as Range<UInt64> {
            var (random, scanner, end) = (Random(state: seed), ReplyScanner(), 0)
            random.damage(Array(replies.joined())).withBytes { bytes in
                while let range = try? scanner.next(in: bytes) {
                    #expect(range.lowerBound == end && range.upperBound <= bytes.count, "seed \(seed)")
                    #expect(bytes[range].elements.count + bytes[range].string.count <= 2 * range.count, "seed \(seed)")
                    end = range.upperBound
                }
            }
        }
    }
}

@Suite struct `The messages of a link` {
    private static let node = NodeID(String(repeating: "a1", count: 20))
    private static var notices: [RemoteNotice] {
        [
            .redirect(Redirect(.ask, slot: 16383, node: node)),
            .redirect(Redirect(.refused, "LOADING Redis is loading")),
            .ready,
            .waiting(milliseconds: nil, replacements: [:]),
            .waiting(milliseconds: .max, replacements: [4: "5-1".bytes]),
        ]
    }

    private static var profile: ClientProfile {
        var profile = ClientProfile(peer: SocketAddress(host: "::1", port: 5), local: SocketAddress(host: "a", port: 6))
        (profile.name, profile.user, profile.rules) = ([0, 255], "alice".bytes, "~a* +get".bytes)
        (profile.database, profile.version, profile.isNoTouch) = (9, 3, true)
        profile.fieldsets = [["set".bytes, "field".bytes]]
        return profile
    }

    private static func line(of notice: RemoteNotice) -> [UInt8] { Array(notice.encoded.dropFirst().dropLast(2)) }

    /// These are the formats of version 1.1.0.
    @Test func `keep their formats`() throws {
        let node = try #require(Self.node)
        let profile = "*12 $3 ::1 $1 a $1 n $5 alice $4 +get :5 :6 :9 :3 :1 :0 *1 *2 $3 set $5 field"
        var client = Self.profile
        client.name = "n".bytes
        client.rules = "+get".bytes

        #expect(LinkHello(entry: node, owner: node).encoded == "GATEWAY1\(node)\(node)".bytes)
        #expect(LinkHello.refusal(because: "a") == [2, 0, 0, 0, 0, 2, 0, 0, 0, 0, 97])
        #expect(client.encoded == profile.resp)
    }

    @Test func `are read as they were written`() throws {
        for notice in Self.notices { #expect(Self.line(of: notice).withBytes { RemoteNotice($0) } == notice) }
        for ending in [CloseReason.killed, .lost(reason: "a b"), .refused(error: "NOPERM")] {
            #expect(ending.encoded.withBytes { CloseReason($0) } == ending)
        }
        #expect(Self.profile.encoded.withBytes { ClientProfile($0) } == Self.profile)

        var options = RemoteOptions(isAsking: true)
        options.expectedSlots = SlotDigest(value: .max - 1)
        #expect(options.encoded.withBytes { RemoteOptions($0) } == options)

        let hello = LinkHello(
            entry: try #require(Self.node),
            owner: try #require(NodeID(String(repeating: "0f", count: 20)))
        )
        #expect(LinkHello(hello.encoded) == hello)
        #expect(LinkHello(hello.encoded + [0]) == nil && LinkHello(Array(hello.encoded.dropLast())) == nil)
    }

    @Test func `have valid values or are refused, if they are damaged`() {
        for seed in 0..<3000 as Range<UInt64> {
            var random = Random(state: seed)
            if let profile = random.damage(Self.profile.encoded).withBytes({ ClientProfile($0) }) {
                #expect(profile.database >= 0 && (2...3).contains(profile.version), "seed \(seed)")
                #expect(!profile.fieldsets.contains([]), "seed \(seed)")
            }
            let line = random.damage(Self.line(of: Self.notices[Int(seed) % Self.notices.count]))
            if case .redirect(let redirect) = line.withBytes({ RemoteNotice($0) }) {
                #expect((0..<slotCount).contains(redirect.slot), "seed \(seed)")
            }
            random.damage(Frame.encoded(.close, "abc".bytes)).withBytes { bytes in
                #expect((try? Frame.first(in: bytes))?.byteCount ?? 0 <= bytes.count, "seed \(seed)")
            }
        }
    }

    @Test func `are not read before their last byte`() throws {
        let bytes = Frame.encoded(.script, "return 1".bytes)
        let payloads = try (0...bytes.count).map { count in
            try bytes.withBytes { try Frame.first(in: $0[0..<count])?.payload.text }
        }
        #expect(payloads == Array(repeating: nil, count: bytes.count) + ["return 1"])
    }
}

@Suite struct `A multiplexer` {
    private final class Sender: StreamEnd {
        var waitsForRoom = false
        let (number, multiplexer): (UInt32, Multiplexer)
        var unsent: ArraySlice<UInt8>

        init(_ number: UInt32, _ bytes: [UInt8], on multiplexer: Multiplexer) {
            (self.number, self.multiplexer, unsent) = (number, multiplexer, bytes[...])
            linkHasRoom()
        }

        func linkHasRoom() {
            let next = Array(unsent.prefix(2 * Multiplexer.portion))
            unsent.removeFirst(next.withBytes { multiplexer.send($0, on: number, of: self) })
        }
    }

    @Test func `lets a short message pass a long one, and loses no byte`() throws {
        let (near, far) = Multiplexer.pair()
        let long = (0..<1 << 20).map { UInt8(truncatingIfNeeded: $0 % 251) }
        var senders = [Sender(1, long, on: near)]
        for _ in 0..<10 { near.flush() }
        #expect(near.isFull && near.bufferedByteCount < 6 * Multiplexer.portion)
        senders.append(Sender(2, "short".bytes, on: near))

        var (received, before): ([UInt32: [UInt8]], Int) = ([:], .max)
        while near.hasWork || far.hasWork {
            try far.receive { frame in
                received[frame.stream, default: []].append(frame.payload)
                if frame.stream == 2 { before = received[1]?.count ?? 0 }
            }
            near.flush()
        }

        #expect(received == [1: long, 2: "short".bytes])
        #expect(before <= 5 * Multiplexer.portion)
    }
}
