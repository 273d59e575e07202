// A fuzzer for nodes.conf. A node must either refuse a damaged file, or start from it and run without a crash.

import ApusCluster
import ApusCoordination
import ApusProtocol

/// Mutates files, and runs a node for three seconds from each one that can be parsed.
public struct DamagedFiles {
    private let originals: [String]
    private var random: SeededGenerator
    private var now = Instant(milliseconds: 1_800_000_000_000)
    private var effects: [ClusterEffect] = []

    /// The limits of numbers with 8, 14, 16, 32 and 64 bits, and the words of the format.
    private static let words = [
        "-1", "0", "255", "16383", "16384", "65535", "65536", "4294967296", "9223372036854775807",
        "18446744073709551615",
        "18446744073709551616", "-9223372036854775808", "", "-", "0-16383", "16383-0", "myself", "master", "slave",
        "fail",
        "fail?", "handshake", "noaddr", "nofailover", "noflags", "connected", "vars", "node.example:7000@17000",
        "::1:0@0",
    ]

    public init(seed: UInt64, originals: [String]) {
        self.originals = originals
        random = SeededGenerator(seed: seed)
    }

    public mutating func run(count: Int) throws(HostileTraffic.Finding) {
        for _ in 0..<count {
            let text = mutated()
            guard let saved = try? NodesConfiguration(parsing: Array(text.utf8), busUsesTLS: false) else { continue }
            var state = ClusterState(
                restoring: saved,
                configuration: .extreme(using: &random),
                random: SeededGenerator(seed: random.next()),
                at: now
            )
            live(&state)
            let written = Array(state.nodesConfiguration.utf8)
            guard (try? NodesConfiguration(parsing: written, busUsesTLS: false)) != nil else {
                throw HostileTraffic.Finding(description: "a node cannot read what it wrote after it had read\n\(text)")
            }
        }
    }

    private mutating func live(_ state: inout ClusterState) {
        for number in 0..<30 {
            now = now + .milliseconds(100)
            state.handle(.tick, at: now)
            settle(&state)
            if number % 5 == 4 { administer(&state) }
            settle(&state)
        }
    }

    private mutating func settle(_ state: inout ClusterState) {
        effects.removeAll(keepingCapacity: true)
        state.settle(at: now, into: &effects)
        state.checkInvariants()
        for case .openLink(let link, _, _) in effects {
            let event: ClusterEvent =
                Bool.random(using: &random) ? .linkClosed(link) : .linkConnected(link, localIP: "::1")
            state.handle(event, at: now)
        }
    }

    /// Runs one random command. Errors are ignored.
    private mutating func administer(_ state: inout ClusterState) {
        let name = state.nodes.indices.randomElement(using: &random).map { state.nodes[$0].id.description } ?? ""
        let slot = Int.random(in: 0..<slotCount, using: &random)
        switch Int.random(in: 0..<8, using: &random) {
        case 0: try? state.forget(name, at: now)
        case 1: try? state.setSlot(slot, .node(name, holdsKeys: false), at: now)
        case 2: try? state.setSlot(slot, .importing(from: name), at: now)
        case 3: try? state.replicate(name, hasKeys: false, at: now)
        case 4: try? state.failover(.takeOver, at: now)
        case 5: try? state.failover(.force, at: now)
        case 6: _ = state.bumpEpoch(at: now)
        default: try? state.reset(hard: Bool.random(using: &random), hasKeys: false, at: now)
        }
    }

    /// One of the originals with replaced, repeated or missing words, and sometimes with a changed byte.
    private mutating func mutated() -> String {
        var lines = (originals.randomElement(using: &random) ?? "").split(separator: "\n").map(String.init)
        for _ in 0..<Int.random(in: 1...3, using: &random) where !lines.isEmpty {
            let place = Int.random(in: 0..<lines.count, using: &random)
            var fields = lines[place].split(separator: " ", omittingEmptySubsequences: false).map(String.init)
            let field = Int.random(in: 0..<fields.count, using: &random)
            let word = DamagedFiles.words.randomElement(using: &random) ?? ""
            switch Int.random(in: 0..<7, using: &random) {
            case 0: fields[field] = word
            case 1: fields.insert(word, at: field)
            case 2: fields[field] += "," + word
            case 3: fields.remove(at: field)
            case 4: fields.append(fields[field])
            case 5: lines.append(lines[place])
            default:
                var bytes = Array(fields[field].utf8)
                guard !bytes.isEmpty else { break }
                bytes[Int.random(in: 0..<bytes.count, using: &random)] = UInt8.random(in: 0...255, using: &random)
                fields[field] = String(decoding: bytes, as: UTF8.self)
            }
            lines[place] = fields.joined(separator: " ")
        }
        return lines.joined(separator: "\n")
    }
}

extension ClusterConfiguration {
    /// A configuration in which eight numeric settings are randomly 0, 1, a usual value, or the maximum that CONFIG SET
    /// accepts.
    static func extreme(using random: inout SeededGenerator) -> ClusterConfiguration {
        var configuration = ClusterConfiguration(port: 7000)
        func number(_ usual: Int, upTo greatest: Int = .max) -> Int {
            [0, 1, usual, usual, greatest].randomElement(using: &random) ?? usual
        }
        configuration.nodeTimeout = .milliseconds(number(2000))
        configuration.pingInterval = Bool.random(using: &random) ? .milliseconds(number(1000)) : nil
        configuration.blacklistTime = .seconds(number(60, upTo: Int(UInt32.max)))
        configuration.replicaValidityFactor = number(10, upTo: Int(Int32.max))
        configuration.replicaPingPeriod = .seconds(number(10, upTo: Int(Int32.max)))
        configuration.manualFailoverTimeout = .milliseconds(number(5000, upTo: Int(Int32.max)))
        configuration.migrationBarrier = number(1, upTo: Int(Int32.max))
        configuration.heartbeatBytesPerSecond = number(0)
        return configuration
    }
}
