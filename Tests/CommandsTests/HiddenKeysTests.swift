// Tests keys that have expired but are hidden instead of deleted, as during CLIENT PAUSE. A write must replace such a
// key, not add a second entry with the same name.

import ApusKeyspace
import Testing

@testable import ApusCommands

@Suite struct `A hidden key` {
    @Test(arguments: [
        "RPUSH k a", "SADD k a", "ZADD k 1 a", "HSET k f v", "XADD k 1-1 f v", "SET k v", "APPEND k v", "SETBIT k 1 1",
        "PFADD k a", "INCR k", "HINCRBY k f 1", "ZINCRBY k 1 a", "LMOVE source k LEFT LEFT", "SMOVE members k m",
        "SINTERSTORE k members", "RENAME source k", "COPY source k", "XGROUP CREATE k g 0 MKSTREAM", "GETSET k v",
        "HSETEX k EX 10 FIELDS 1 f v", "SETRANGE k 0 v", "BITOP NOT k text", "SORT source STORE k", "PFMERGE k",
    ])
    func `is replaced by a write`(line: String) {
        for former in ["RPUSH k old", "SET k old", "HSET k old old"] {
            let subject = Subject()
            for line in [former, "PEXPIRE k 10", "RPUSH source 1", "SADD members m", "SET text t"] { subject.run(line) }
            let otherCount = subject.keyCounts[0] - 1
            subject.treatExpired(.hide)
            subject.move(to: 1_000_011)
            #expect(subject.run("EXISTS k") == ":0")

            #expect(!subject.run(line).hasPrefix("-"))

            #expect(subject.run("EXISTS k") == ":1")
            #expect(subject.keyCounts[0] <= otherCount + 1)
            subject.checkInvariants()
            #expect(subject.run("DEL k") == ":1")
            #expect(subject.run("EXISTS k") == ":0")
        }
    }
}
