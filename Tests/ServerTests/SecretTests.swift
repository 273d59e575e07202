// Tests the protocol of `cluster-secret`, and the change from one secret to another.

import ApusCluster
import ApusConfiguration
import Testing

@testable import ApusServer

private let (red, blue, green) = (Array("red secret".utf8), Array("blue secret".utf8), Array("green secret".utf8))

/// Two sessions, and what each has sent to establish them.
private struct Link {
    let opener: SecretSession
    let acceptor: SecretSession
    var sentByOpener: [UInt8]
    var sentByAcceptor: [UInt8] = []

    init(_ offered: [[UInt8]] = [red], _ accepted: [[UInt8]] = [red]) throws {
        (opener, acceptor) = (SecretSession(.opener, secrets: offered), SecretSession(.acceptor, secrets: accepted))
        sentByOpener = opener.greeting
        var bytes = opener.greeting
        while !bytes.isEmpty {
            let answer = try acceptor.receive(bytes[...]).answer
            bytes = try opener.receive(answer[...]).answer
            (sentByOpener, sentByAcceptor) = (sentByOpener + bytes, sentByAcceptor + answer)
        }
    }
}

@Suite struct `A secret session` {
    @Test(arguments: [1, 65_536, 65_537, 200_000])
    func `carries packets in pieces of any size`(length: Int) throws {
        var random = SeededGenerator(seed: UInt64(length))
        let (link, packets) = (try Link(), (0..<length).map { UInt8(truncatingIfNeeded: $0 &* 31) })

        for (sender, receiver) in [(link.opener, link.acceptor), (link.acceptor, link.opener)] {
            var (rest, received) = (try sender.sign(packets)[...], [UInt8]())
            while !rest.isEmpty {
                let count = Int.random(in: 1...min(rest.count, 9000), using: &random)
                received += try receiver.receive(rest.prefix(count)).packets
                rest = rest.dropFirst(count)
            }
            #expect(received == packets)
        }
    }

    @Test func `finds all common secrets, and sends none`() throws {
        let link = try Link([red, blue, green], [green, blue])

        #expect(link.opener.provenSecrets == [blue, green] && link.acceptor.provenSecrets == [blue, green])
        #expect(!String(decoding: link.sentByOpener + link.sentByAcceptor, as: UTF8.self).contains("secret"))
    }

    @Test func `is refused without a common secret`() {
        #expect(throws: SecretSession.Refusal.self) { try Link([red], [blue]) }
    }

    @Test func `refuses a recorded handshake of either end`() throws {
        let link = try Link()

        for (role, recording) in [(SecretSession.Role.acceptor, link.sentByOpener), (.opener, link.sentByAcceptor)] {
            #expect(throws: SecretSession.Refusal.self) {
                try SecretSession(role, secrets: [red]).receive(recording[...])
            }
        }
    }

    @Test func `refuses a record that is repeated, reflected, or from another link`() throws {
        let (link, other) = (try Link(), try Link())
        let record = try link.opener.sign([1, 2, 3])[...]
        #expect(try link.acceptor.receive(record).packets == [1, 2, 3])

        for receiver in [link.acceptor, link.opener, other.acceptor] {
            #expect(throws: SecretSession.Refusal.self) { try receiver.receive(record) }
        }
    }

    @Test(arguments: 0..<200)
    func `passes on nothing that was changed`(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        let link = try Link()
        var record = try link.opener.sign(Array(1...40))
        record[.random(in: record.indices, using: &random)] ^= .random(in: 1...255, using: &random)

        #expect((try? link.acceptor.receive(record[...]).packets) ?? [] == [], "seed \(seed)")
    }
}

@Suite struct `The secrets of a node` {
    private func configuration(_ secret: [UInt8]) -> Configuration {
        var configuration = Configuration()
        configuration.clusterSecret = secret
        return configuration
    }

    @Test func `include the replaced ones until all members have the new one`() {
        var secrets = ClusterSecrets(configuration([]))
        secrets.adopt(configuration(red), at: 0)
        secrets.adopt(configuration(blue), at: 0)
        let links = [[blue], [red], [], [green]]

        secrets.endChange(at: 1000) { false }
        #expect(links.map(secrets.standing) == [.present, .former, .former, .invalid])
        secrets.endChange(at: 1000) { true }
        #expect(links.map(secrets.standing) == [.present, .invalid, .invalid, .invalid])
    }

    @Test func `do not include a replaced one after a quarter of an hour`() {
        var secrets = ClusterSecrets(configuration(red))
        secrets.adopt(configuration(blue), at: 0)

        secrets.endChange(at: 15 * 60 * 1000) { false }

        #expect(secrets.offered == [blue])
    }
}
