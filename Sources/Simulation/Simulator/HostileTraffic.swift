// A fuzzer for the cluster bus. It mutates packets captured from Redis and Valkey, and sends them to a node with the id
// of an unknown node or of a member.

public import ApusCluster
internal import ApusCoordination

/// Sends random packets to one node, the victim, and checks it after each.
///
/// Unknown nodes cannot change slots or epochs. A packet in the name of a member can, because the victim has no
/// `cluster-secret`. But the victim's tables stay consistent, it can read its nodes.conf, and its memory and its output stay limited.
public struct HostileTraffic {
    /// The failure. The caller prints it with the seed.
    public struct Finding: Error, CustomStringConvertible {
        public let description: String
    }

    private var victim: ClusterState
    private let members: [NodeID]
    private let originals = CapturedPacket.all.map(\.bytes)
    private var random: SeededGenerator
    private var now: Instant
    /// The victim's inbound links. `outbound` has the links that the victim opened.
    private var links: [LinkID] = []
    private var outbound: [LinkID] = []
    private var effects: [ClusterEffect] = []

    /// - Parameter victim: the state of a node that knows other nodes, at the time `now`.
    public init(seed: UInt64, victim: ClusterState, at now: Instant) {
        (self.victim, self.now) = (victim, now)
        random = SeededGenerator(seed: seed)
        members = victim.nodes.indices.filter { $0 != .myself }.map { victim.nodes[$0].id }
    }

    /// Sends `count` mutated packets.
    public mutating func run(packets count: Int) throws(Finding) {
        for number in 0..<count {
            // Time passes, so that handshakes without an answer end.
            if number % 50 == 0 {
                now = now + .milliseconds(100)
                victim.handle(.tick, at: now)
                try settle(number)
            }
            if number % 500 == 499 {
                victim.handle(.configured(.extreme(using: &random)), at: now)
                victim.handle(.replicationOffset(UInt64.random(in: 0 ... .max, using: &random)), at: now)
                victim.handle(.upToDate(now), at: now)
                try settle(number)
            }
            if number % 2000 == 1999 { try restart(number) }
            let isUnknownNode = Int.random(in: 0..<4, using: &random) > 0
            var packet = mutated()
            if Int.random(in: 0..<8, using: &random) == 0 { packet = withRandomTexts(packet) }
            sign(&packet, asUnknownNode: isUnknownNode)
            let before = claims
            let link = link(fresh: isUnknownNode)
            // The packet arrives in two pieces.
            let cut = Int.random(in: 0...packet.count, using: &random)
            victim.handle(.received(Array(packet[..<cut]), on: link), at: now)
            victim.handle(.received(Array(packet[cut...]), on: link), at: now)
            try settle(number)
            guard !isUnknownNode || claims == before else {
                throw Finding(description: "packet \(number): an unknown node has changed slots or epochs")
            }
            guard victim.nodes.count < 5000, links.count < 200 else {
                throw Finding(description: "packet \(number): the node keeps \(victim.nodes.count) nodes")
            }
        }
    }

    /// Restarts the victim from its own nodes.conf.
    private mutating func restart(_ number: Int) throws(Finding) {
        victim = ClusterState(
            restoring: try readSavedState(number),
            configuration: victim.configuration,
            random: SeededGenerator(seed: random.next()),
            at: now
        )
        (links, outbound) = ([], [])
        try settle(number)
    }

    /// Reads the victim's nodes.conf, which must lose nothing on the way.
    private func readSavedState(_ number: Int) throws(Finding) -> NodesConfiguration {
        let text = victim.nodesConfiguration
        guard let saved = try? NodesConfiguration(parsing: Array(text.utf8), busUsesTLS: false),
            saved.text(busUsesTLS: false) == text
        else { throw Finding(description: "packet \(number): the node cannot read what it has written:\n\(text)") }
        return saved
    }

    /// Gives a heartbeat names, a zone and addresses of any length and with any characters.
    private mutating func withRandomTexts(_ packet: [UInt8]) -> [UInt8] {
        guard packet.count >= 2256,
            case .full(var header, .ping(var heartbeat))? = try? BusMessage(decoding: packet[...])
        else { return packet }
        func text(ofLengths lengths: Int...) -> String {
            let characters = Array(Bool.random(using: &random) ? "az09.-" : "a.:-%,=@\"' \\[\n")
            let length = lengths.randomElement(using: &random) ?? 0
            return String((0..<length).map { _ in characters.randomElement(using: &random) ?? "a" })
        }
        header.ip = text(ofLengths: 0, 1, 2, 45, 46)
        header.traits.insert(.extensions)
        let kinds: [(String) -> PingExtension] = [
            PingExtension.hostname, PingExtension.nodename, PingExtension.availabilityZone, PingExtension.clientIPv4,
        ]
        heartbeat.extensions = kinds.map { $0(text(ofLengths: 0, 1, 2, 255, 256, 300, 5000)) }
        return BusMessage.full(header, .ping(heartbeat)).encoded()
    }

    /// The part of the state that packets of unknown nodes must not change.
    private struct Claims: Equatable {
        let currentEpoch: UInt64
        let lastVoteEpoch: UInt64
        let owners: [NodeID: SlotSet]
        let epochs: [NodeID: UInt64]
    }

    private var claims: Claims {
        let known = victim.nodes.indices.map { victim.nodes[$0] }.filter { !$0.isInHandshake }
        return Claims(
            currentEpoch: victim.currentEpoch,
            lastVoteEpoch: victim.lastVoteEpoch,
            owners: Dictionary(uniqueKeysWithValues: known.map { ($0.id, $0.slots) }),
            epochs: Dictionary(uniqueKeysWithValues: known.map { ($0.id, $0.configEpoch) })
        )
    }

    /// A captured packet with up to four mutations. Its length field is then corrected in three of four cases.
    private mutating func mutated() -> [UInt8] {
        var bytes = originals.randomElement(using: &random) ?? []
        for _ in 0..<Int.random(in: 0...4, using: &random) {
            switch Int.random(in: 0..<9, using: &random) {
            case 0: bytes.removeLast(Int.random(in: 0..<bytes.count, using: &random))
            case 1:
                bytes += (0..<Int.random(in: 1...200, using: &random)).map { _ in
                    UInt8.random(in: 0...255, using: &random)
                }
            case 2:
                // Four bytes 0xff make the greatest counts and lengths.
                let offset = Int.random(in: 0..<max(1, bytes.count - 4), using: &random)
                for index in offset..<min(offset + 4, bytes.count) { bytes[index] = 0xff }
            case 3:
                // Set one of the header's two epochs, or its replication offset, to an extreme value.
                let offset = [16, 24, 32].randomElement(using: &random) ?? 16
                guard bytes.count >= 40 else { break }
                let number = [0, 1, .max - 1, .max, 1 << 63].randomElement(using: &random) ?? UInt64.max
                for index in 0..<8 { bytes[offset + index] = UInt8(truncatingIfNeeded: number >> (56 - 8 * index)) }
            default:
                guard !bytes.isEmpty else { break }
                // Change a byte outside the slot bitmap (80..<2128), because every bitmap is valid.
                let isAfter = bytes.count > 2128 && Bool.random(using: &random)
                let range = isAfter ? 2128..<bytes.count : 0..<min(bytes.count, 80)
                bytes[Int.random(in: range, using: &random)] = UInt8.random(in: 0...255, using: &random)
            }
            if bytes.isEmpty { break }
        }
        if bytes.count >= 8, Int.random(in: 0..<4, using: &random) > 0 {
            for index in 0..<4 { bytes[4 + index] = UInt8(truncatingIfNeeded: bytes.count >> (24 - 8 * index)) }
        }
        return bytes
    }

    /// Writes the id of an unknown node or of a member into a packet with a full header.
    private mutating func sign(_ packet: inout [UInt8], asUnknownNode: Bool) {
        guard packet.count >= 80, packet[12] & 0x80 == 0 else { return }
        let name = asUnknownNode ? NodeID.random(using: &random) : members.randomElement(using: &random)
        guard let name else { return }
        packet.replaceSubrange(40..<80, with: Array(name.description.utf8))
    }

    /// A new inbound link if `fresh` is true or no link is open, otherwise a random open one.
    private mutating func link(fresh: Bool) -> LinkID {
        if !fresh, let old = (links + outbound).randomElement(using: &random) { return old }
        let link = victim.acceptLink(
            peerIP: "10.66.0.\(Int.random(in: 1...250, using: &random))",
            localIP: "10.0.0.1",
            at: now
        )
        links.append(link)
        return link
    }

    /// Carries out the victim's effects on links and write pauses, and checks its invariants and how much it sends.
    private mutating func settle(_ number: Int) throws(Finding) {
        effects.removeAll(keepingCapacity: true)
        victim.settle(at: now, into: &effects)
        victim.checkInvariants()
        var sentByteCount = 0
        for effect in effects {
            switch effect {
            case .closeLink(let link):
                links.removeAll { $0 == link }
                outbound.removeAll { $0 == link }
            case .openLink(let link, _, _):
                if outbound.count < 20, Bool.random(using: &random) {
                    outbound.append(link)
                    victim.handle(.linkConnected(link, localIP: "10.0.0.1"), at: now)
                } else {
                    victim.handle(.linkClosed(link), at: now)
                }
            case .saveNodesConfiguration where victim.nodes.count < 100: _ = try readSavedState(number)
            case .pauseWrites: victim.handle(.writesPaused(at: random.next()), at: now)
            case .send(let bytes, _): sentByteCount += bytes.count
            default: break
            }
        }
        // The limit allows an answer and a broadcast, and at least 1 MiB.
        let longest = BusMessage.longestHeartbeat(victim.nodes.count)
        guard sentByteCount < max(1 << 20, (outbound.count + 2) * longest) else {
            throw Finding(description: "packet \(number): \(sentByteCount) bytes are sent for it")
        }
        // Old connections are closed.
        while links.count > 100 { victim.handle(.linkClosed(links.removeFirst()), at: now) }
    }
}
