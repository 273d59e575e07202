import ApusCluster
import ApusLink
import ApusProtocol
import Testing

@testable import ApusAdmin

private let megabyte = 1 << 20

/// A side whose shards share the slots evenly. Each has `used` megabytes in database 0.
private func side(
    _ name: String,
    used: Double = 10,
    limit: Int = 0,
    policy: String = "noeviction",
    databaseLimit: Int = 0,
    shardCount: Int = 1,
    info: [String: String] = [:],
    _ settings: [String: String] = [:]
) -> RoleCosts.Side {
    let bytes = Int(used * Double(megabyte))
    var fields = InfoFields()
    fields.values = [
        "used_memory": "\(bytes)", "used_memory_dataset": "\(bytes)", "maxmemory": "\(limit * megabyte)",
        "maxmemory_policy": policy, "aof_enabled": "1", "connected_slaves": "1", "db0": "keys=5,expires=0",
        "memory_db0": "used_bytes=\(bytes),unevictable_bytes=0,limit_per_shard=\(databaseLimit * megabyte)",
        "maxmemory-policy": policy, "database-maxmemory": databaseLimit > 0 ? "0 \(databaseLimit * megabyte)" : "",
        "appendfsync": "everysec", "save": "",
    ].merging(info) { $1 }.merging(settings) { $1 }
    let shards = (0..<shardCount).map { (index: Int) in
        let slots = SlotSet(slotCount * index / shardCount..<slotCount * (index + 1) / shardCount)
        return (name: "\(name)\(index)", slots: slots, fields: fields)
    }
    return RoleCosts.Side(name: name, shards: shards, databaseCount: 16)
}

@Suite struct `The costs of a change of roles` {
    @Test func `equal sides cost nothing`() throws {
        let settings = ["noeviction-databases": "8-15", "cache-databases": "0-3", "replica-write-quorum": "1"]
        let east = side("east", limit: 100, policy: "allkeys-lru", databaseLimit: 50, shardCount: 2, settings)

        #expect(try RoleCosts(of: east, after: east).accepted(isForced: false) == [])
    }

    @Test(arguments: [
        (
            side("west", limit: 8, policy: "allkeys-lru"),
            "west0 would be 2.0 MiB above its maxmemory of 8.0 MiB, and evict"
        ),
        (side("west", limit: 8), "above its maxmemory of 8.0 MiB, and refuse writes"),
        (side("west", policy: "allkeys-lfu", databaseLimit: 9), "database-maxmemory of 9.0 MiB, and evict"),
        (
            side("west", policy: "allkeys-lfu", databaseLimit: 9, ["noeviction-databases": "0"]),
            "database-maxmemory of 9.0 MiB, and refuse writes"
        ),
        (side("west", ["replica-write-quorum": "2"]), "1 replica and replica-write-quorum 2"),
        (side("west", ["min-replicas-to-write": "2"]), "1 replica and min-replicas-to-write 2"),
    ])
    func `evictions and refusals need force, also without a source`(west: RoleCosts.Side, phrase: String) throws {
        for costs in [RoleCosts(of: west, after: side("east")), RoleCosts(of: west, after: nil)] {
            #expect(costs.losses.count == 1 && costs.losses[0].pieces(around: phrase).count == 2, "\(costs)")
            #expect(throws: AdminError.self) { try costs.accepted(isForced: false) }
            #expect(try costs.accepted(isForced: true)[0].hasPrefix("Warning: "))
        }
    }

    @Test func `the data that a standby has yet to get count on the shards that get them`() {
        var west = side("west", used: 1, limit: 8, shardCount: 2)
        #expect(RoleCosts(of: west, after: side("east", used: 14)).losses == [])
        #expect(RoleCosts(of: west, after: side("east", used: 18)).losses.count == 2)

        west.placement = Placement(DatabaseMask(5))
        let queue = ["db5": "keys=1", "memory_db5": "used_bytes=\(12 * megabyte)", "memory_db0": "used_bytes=0"]
        #expect(RoleCosts(of: west, after: side("east", used: 14, info: queue)).losses.count == 1)
    }

    @Test func `cold values make room`() {
        let west = side("west", limit: 8, info: ["cold_room_bytes": "\(3 * megabyte)"])

        #expect(RoleCosts(of: west, after: side("east")).losses == [])
    }

    @Test func `a full cache may hand over to an equal one, unless a protection ends`() {
        let west = side("west", used: 100.5, limit: 100, policy: "allkeys-lru")
        func losses(after east: RoleCosts.Side) -> Int { RoleCosts(of: west, after: east).losses.count }

        #expect(losses(after: side("east", used: 100, limit: 100, policy: "allkeys-lru")) == 0)
        #expect(losses(after: side("east", used: 100, limit: 200, policy: "allkeys-lru")) == 1)
        #expect(
            losses(after: side("east", used: 100, limit: 100, policy: "allkeys-lru", ["noeviction-databases": "0"]))
                == 1
        )
    }

    @Test(arguments: [
        (side("east", limit: 200), side("west", limit: 100), "west has a maxmemory of 100.0 MiB in all"),
        (side("east"), side("west", databaseLimit: 20), #"west has database-maxmemory "0 20971520""#),
        (
            side("east", limit: 99), side("west", limit: 99, policy: "volatile-ttl"),
            #"west has maxmemory-policy "volatile-ttl", and east has "noeviction"."#
        ),
        (
            side("east", policy: "allkeys-lru", ["noeviction-databases": "1 8-15"]),
            side("west", policy: "allkeys-lru", ["noeviction-databases": "1 8"]), "noeviction-databases of east: 9-15."
        ),
        (side("east", ["cache-databases": "0"]), side("west", ["cache-databases": "0-2"]), "can take back: 1-2."),
        (side("east"), side("west", info: ["aof_enabled": "0"]), "west has neither appendonly nor save"),
        (side("east", ["appendfsync": "always"]), side("west"), "west has appendonly with appendfsync everysec"),
        (side("east", ["replica-write-quorum": "1"]), side("west"), "west has a write quorum of 0"),
        (side("east"), side("west", info: ["connected_slaves": "0"]), "west has 0 replicas"),
    ])
    func `a weaker promise is a remark`(east: RoleCosts.Side, west: RoleCosts.Side, phrase: String) {
        let costs = RoleCosts(of: west, after: east)

        #expect(costs.losses == [] && costs.remarks.count == 1, "\(costs)")
        #expect(costs.remarks.joined().pieces(around: phrase).count == 2, "\(costs)")
    }

    @Test func `a database that is spread, and settings that cannot be read, are remarks`() {
        var (east, west) = (side("east", shardCount: 2), side("west", shardCount: 2))
        east.placement = Placement(DatabaseMask(5))
        #expect(RoleCosts(of: west, after: east).remarks == ["west spreads these single-shard-databases of east: 5."])

        west.shards[1].fields.values["appendfsync"] = nil
        #expect(RoleCosts(of: west, after: east).remarks.joined().hasPrefix("Some settings were not compared"))
    }

    @Test func `the numbers of databases count in both directions`() {
        var small = side("west")
        small.databaseCount = 4

        #expect(RoleCosts(of: small, after: side("east")).remarks.joined().hasSuffix("cannot select the others."))
        #expect(RoleCosts(of: side("east"), after: small).remarks.joined().hasSuffix("stops the way back."))
        #expect(RoleCosts(of: small, after: side("east", info: ["db4": "keys=1"])).losses.count == 1)
    }
}
