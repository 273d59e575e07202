// The autopilot's state in nodes.conf, as pairs of a line `vars`. Other servers skip them.

package struct AutopilotRecord: Equatable, Sendable {
    package var pause = PauseSwitch()
    package var isDraining = false
    /// Whether this node has left a cluster. It then meets no seed and forms no cluster.
    package var hasLeft = false
    /// Whether this primary has not got its share of the slots since the number of shards has changed.
    package var isGrowing = false
    /// The part that this node has promised to take in a cluster that is being formed.
    package var promise: Promise?
    /// The name of the formation in which this node has taken its part.
    package var formation: NodeID?

    /// The pairs, each with a leading space.
    var text: String {
        let flags = [("draining", isDraining), ("left", hasLeft), ("growing", isGrowing)].filter(\.1).map(\.0)
        let pairs = [
            ("autopilotPause", pause == PauseSwitch() ? nil : pause.word),
            ("autopilotFlags", flags.isEmpty ? nil : flags.joined(separator: ",")),
            ("autopilotPromise", promise?.word), ("autopilotFormation", formation?.description),
        ]
        return pairs.map { name, value in value.map { " \(name) \($0)" } ?? "" }.joined()
    }

    /// Adds a pair, and ignores unknown names. Returns false if the value is invalid.
    mutating func read(_ name: Substring, _ value: Substring) -> Bool {
        switch name {
        case "autopilotPause":
            guard let saved = PauseSwitch(word: value) else { return false }
            pause = saved
        case "autopilotFlags":
            let flags = value.split(separator: ",")
            (isDraining, hasLeft, isGrowing) = (
                flags.contains("draining"), flags.contains("left"), flags.contains("growing")
            )
        case "autopilotPromise":
            promise = Promise(word: value)
            return promise != nil
        case "autopilotFormation":
            formation = NodeID(value)
            return formation != nil
        default: break
        }
        return true
    }
}

/// Whether the autopilot of the whole cluster is paused. Of two switches the greater one counts, and a pause wins a tie.
package struct PauseSwitch: Comparable, Sendable {
    private var version: UInt32 = 0
    package private(set) var isPaused = false

    package init() {}

    package var word: String { "\(version):\(isPaused)" }

    package mutating func set(isPaused: Bool) {
        version = min(version, .max - 1) + 1
        self.isPaused = isPaused
    }

    package static func < (one: Self, other: Self) -> Bool {
        (one.version, one.isPaused ? 1 : 0) < (other.version, other.isPaused ? 1 : 0)
    }
}

extension PauseSwitch {
    package init?(word: Substring) {
        let fields = word.split(separator: ":")
        guard fields.count == 2, let version = UInt32(fields[0]), let isPaused = Bool(String(fields[1])) else {
            return nil
        }
        self.version = version
        self.isPaused = isPaused
    }
}

/// A node's part in a new cluster. The node takes it if the founder decides so, and takes no other part until then.
package struct Promise: Equatable, Sendable {
    package enum Part: Equatable, Sendable {
        case primary(SlotSet, epoch: UInt64)
        case replica(of: NodeID)
        case spare
    }

    /// A random name of the attempt.
    package let name: NodeID
    package let founder: NodeID
    package let part: Part

    package init(name: NodeID, founder: NodeID, part: Part) {
        self.name = name
        self.founder = founder
        self.part = part
    }

    package var word: String {
        switch part {
        case .primary(let slots, let epoch): "\(name):\(founder):\(slots.word):\(epoch)"
        case .replica(let primary): "\(name):\(founder):\(primary)"
        case .spare: "\(name):\(founder)"
        }
    }
}

extension Promise {
    package init?(word: Substring) {
        let fields = word.split(separator: ":")
        guard fields.count >= 2, let name = NodeID(fields[0]), let founder = NodeID(fields[1]) else { return nil }
        let part: Part? =
            switch fields.count {
            case 2: .spare
            case 3: NodeID(fields[2]).map { .replica(of: $0) }
            case 4:
                SlotSet(word: fields[2]).flatMap { slots in UInt32(fields[3]).map { .primary(slots, epoch: UInt64($0)) }
                }
            default: nil
            }
        guard let part else { return nil }
        self.init(name: name, founder: founder, part: part)
    }
}
