// Tests where a command must run: the rules of redirection in the order of Valkey 9.1, and the exact error texts.

import ApusCoordination
import ApusProtocol
import Testing

@testable import ApusCluster

@Suite struct `A command` {
    /// Returns the slot map of a primary that owns slots 0 to 4095, migrates slot 1 and imports slot 4096. With
    /// `replica`, the node replicates its peer instead. The peer owns all remaining slots except 16383.
    private static func map(
        health: ClusterHealth = .ok,
        replica: Bool = false,
        configure: (inout ClusterConfiguration) -> Void = { _ in }
    ) throws -> SlotMap {
        let (myself, other) = (Peer("a").id, Peer("b").id)
        let own = replica ? "myself,slave \(other) 0 0 1 connected" : "myself,master - 0 0 1 connected"
        let slots = replica ? "" : " 0-4095 [1->-\(other)] [4096-<-\(other)]"
        let rest = replica ? "0-16382" : "4096-16382"
        let text = """
            \(myself) 10.0.0.1:7000@17000,,tls-port=0 \(own)\(slots)
            \(other) 10.0.0.2:7002@17002,h2.example.com,client-ipv6=fd00::2,tls-port=7003 master - 0 0 2 connected \(rest)
            vars currentEpoch 2 lastVoteEpoch 0

            """
        var configuration = ClusterConfiguration(port: 7000)
        configure(&configuration)
        var state = ClusterState(
            restoring: try NodesConfiguration(parsing: Array(text.utf8), busUsesTLS: false),
            configuration: configuration,
            random: SeededGenerator(seed: 1),
            at: Instant(milliseconds: 0)
        )
        state.core.healthCheck = HealthCheck(health: health)
        return state.slotMap
    }

    private static let peer = NodeIndex(rawValue: 1)
    private static let all = KeyPresence(distinctCount: 2, missingCount: 0)
    private static let some = KeyPresence(distinctCount: 2, missingCount: 1)
    private static let none = KeyPresence(distinctCount: 2, missingCount: 2)
    private static let oneMissing = KeyPresence(distinctCount: 1, missingCount: 1)

    @Test(
        arguments: [
            (0, [], all, .here),
            (5000, [], all, .moved(peer)),
            (5000, .readOnlyClient, all, .moved(peer)),
            (16383, [], all, .unassigned),
            (1, [], all, .here),
            (1, [], some, .tryAgain),
            (1, [], none, .ask(peer)),
            (1, .write, oneMissing, .ask(peer)),
            (1, [.migrate, .write], none, .here),
            (1, .shardPubSub, none, .here),
            (4096, [], all, .moved(peer)),
            (4096, .asking, all, .here),
            (4096, .asking, some, .tryAgain),
            (4096, .asking, none, .tryAgain),
            (4096, .asking, oneMissing, .here),
            (4096, .migrate, none, .here),
            (4096, .shardPubSub, all, .moved(peer)),
        ] as [(Int, RequestTraits, KeyPresence, Route)]
    )
    func `on a primary has the same route as in Valkey`(
        slot: Int,
        traits: RequestTraits,
        keys: KeyPresence,
        route: Route
    ) throws {
        let map = try Self.map()

        #expect(map.route(slot, traits) { keys } == route)
        if map.servesHere(slot) { #expect(route == .here) }
    }

    @Test func `is served at once if its slot is owned and not migrating`() throws {
        let map = try Self.map()
        #expect((0..<slotCount).filter(map.servesHere) == [0] + Array(2..<4096))
        #expect((0..<slotCount).filter(try Self.map(health: .fail).servesHere).isEmpty)
    }

    @Test(
        arguments: [
            ([], .moved(peer)), (.readOnlyClient, .here), ([.readOnlyClient, .write], .moved(peer)),
            (.shardPubSub, .here),
        ] as [(RequestTraits, Route)]
    )
    func `on a replica has the same route as in Valkey`(traits: RequestTraits, route: Route) throws {
        #expect(try Self.map(replica: true).route(5000, traits) { Self.all } == route)
    }

    @Test(
        arguments: [
            (0, [], false, .down), (0, .write, false, .down), (0, .shardPubSub, false, .here), (5000, [], false, .down),
            (16383, [], false, .unassigned), (0, [], true, .here), (0, .write, true, .downForWrites),
            (5000, [], true, .moved(peer)),
        ] as [(Int, RequestTraits, Bool, Route)]
    )
    func `in cluster state fail has the same route as in Valkey`(
        slot: Int,
        traits: RequestTraits,
        readsAllowed: Bool,
        route: Route
    ) throws {
        let map = try Self.map(health: .fail) { $0.allowsReadsWhenDown = readsAllowed }

        #expect(map.route(slot, traits) { Self.all } == route)
    }

    @Test func `on a shard channel is refused while the cluster is down, if configured so`() throws {
        let map = try Self.map(health: .fail) { $0.allowsShardPubSubWhenDown = false }

        #expect(map.route(0, .shardPubSub) { Self.all } == .down)
    }

    @Test(
        arguments: [
            (.moved(peer), "MOVED 3000 10.0.0.2:7002"), (.ask(peer), "ASK 3000 10.0.0.2:7002"),
            (.tryAgain, "TRYAGAIN Multiple keys request during rehashing of slot"),
            (.unassigned, "CLUSTERDOWN Hash slot not served"), (.down, "CLUSTERDOWN The cluster is down"),
            (.downForWrites, "CLUSTERDOWN The cluster is down and only accepts read commands"), (.here, nil),
        ] as [(Route, String?)]
    )
    func `gets the error texts of Redis and Valkey`(route: Route, text: String?) throws {
        #expect(try Self.map().errorText(route, slot: 3000, for: ClientView()) == text)
    }

    @Test(arguments: [
        (EndpointType.ip, false, false, "10.0.0.2:7002"), (.ip, true, false, "10.0.0.2:7003"),
        (.ip, false, true, "fd00::2:7002"), (.hostname, false, false, "h2.example.com:7002"),
        (.unknown, false, false, ":7002"),
    ])
    func `is redirected to an address that its client can use`(type: EndpointType, tls: Bool, ipv6: Bool, place: String)
        throws
    {
        let map = try Self.map { $0.preferredEndpoint = type }
        let client = ClientView(usesTLS: tls, isIPv6: ipv6)

        #expect(map.errorText(.moved(Self.peer), slot: 1, for: client) == "MOVED 1 \(place)")
    }

    @Test func `is redirected to “?” if the host name is unknown`() throws {
        let map = try Self.map { $0.preferredEndpoint = .hostname }

        #expect(map.errorText(.moved(.myself), slot: 1, for: ClientView()) == "MOVED 1 ?:7000")
    }
}
