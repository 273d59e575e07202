// The shards and keys that the runs of one worker leave out for a moment.

internal import ApusCluster

struct RunObstacles {
    private static let pauseMilliseconds: Int64 = 1000
    private static let keyLimit = 4096

    /// The end of each pause, in steady milliseconds.
    private var nodes: [NodeID: Int64] = [:]
    /// The same by the hashes of the keys.
    private var keys: [UInt64: Int64] = [:]

    var hasKeys: Bool { !keys.isEmpty }

    func excludes(_ node: NodeID) -> Bool { !nodes.isEmpty && nodes[node] != nil }
    func excludes(key hash: UInt64) -> Bool { keys[hash] != nil }

    /// Otherwise a full or failing shard would pay for each run twice, and the others would lock keys in vain.
    mutating func avoid(_ failed: [NodeID], at now: Int64) {
        for node in failed { nodes[node] = now + Self.pauseMilliseconds }
    }

    mutating func avoid(key hash: UInt64, at now: Int64) {
        if keys.count < Self.keyLimit { keys[hash] = now + Self.pauseMilliseconds }
    }

    /// Called about ten times per second.
    mutating func tick(at now: Int64) {
        if !nodes.isEmpty { nodes = nodes.filter { now < $0.value } }
        if !keys.isEmpty { keys = keys.filter { now < $0.value } }
    }
}
