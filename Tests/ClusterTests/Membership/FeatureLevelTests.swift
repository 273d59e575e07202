// Tests how the feature level travels, also to and from the versions that have only bits for it.

import Testing

@testable import ApusCluster

@Suite struct `The feature level` {
    /// The bytes are those that the releases send at the offsets 2244 and 2245.
    @Test(
        arguments: [(0x00, 0, 0), (0x08, 0, 1), (0xE8, 0, 2), (0xF9, 0, 2), (0xF8, 2, 2), (0xF8, 77, 77)]
            as [(UInt8, UInt8, UInt8)]
    )
    func `is read from the header of each version`(status: UInt8, stated: UInt8, level: UInt8) throws {
        var packet = Self.packet(of: MembershipMark())
        (packet[2244], packet[2245]) = (status, stated)

        guard case .full(let header, _) = try BusMessage(decoding: packet[...]) else { throw CancellationError() }

        #expect(header.membership?.featureLevel.rawValue == level)
    }

    @Test func `keeps the bits that earlier versions read`() {
        var mark = MembershipMark()
        mark.featureLevel = .current

        #expect(Self.packet(of: mark)[2244...2245] == [0xE8, FeatureLevel.current.rawValue])
    }

    @Test func `of a cluster is that of its oldest member`() throws {
        var (subject, peer) = (Subject(), Peer("b"))
        let link = try subject.join(peer)
        var levels = [subject.state.slotMap.featureLevel]

        for level in [.apus11, .current, FeatureLevel(rawValue: 200)] {
            peer.header.membership = MembershipMark(addressee: subject.state.myself.id.prefix)
            peer.header.membership?.featureLevel = level
            subject.receive(.pong(Heartbeat()), from: peer, on: link)
            levels.append(subject.state.slotMap.featureLevel)
        }

        #expect(levels == [.basic, .apus11, .current, .current])
    }

    private static func packet(of mark: MembershipMark) -> [UInt8] {
        var header = Peer("a").header
        header.membership = mark
        return BusMessage.full(header, .ping(Heartbeat())).encoded()
    }
}
