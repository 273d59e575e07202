// The messages of the autopilot. Each is a light MODULE message with words that spaces separate.

internal import ApusCluster

enum AutopilotMessage: Equatable, Sendable {
    /// The coordinator asks for a report, and tells what it does.
    case survey(round: UInt64, PauseSwitch, AutopilotStatus)
    case report(round: UInt64, Report)
    /// Counts only as the answer to the report of that round.
    case order(round: UInt64, Order)
    /// The founder asks for a promise.
    case proposal(Promise)
    /// The sender has promised, and asks for the verdict.
    case promise(name: NodeID)
    case verdict(name: NodeID, isFormed: Bool)
    /// CLUSTER DRAIN for the receiver.
    case drain(Bool)
    /// The sender resets itself, and wants to be forgotten.
    case farewell

    private static let module = ModuleMessage.moduleID("apuspilot")
    /// Longer messages are ignored.
    private static let greatestByteCount = 1 << 17

    /// Nil if the message belongs to another module, or has a format that this version does not know.
    init?(_ message: ModuleMessage) {
        guard message.module == Self.module, message.payload.count <= Self.greatestByteCount else { return nil }
        let lines = message.payload.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
            .map { String(decoding: $0, as: UTF8.self) }
        var words = Words(rest: lines[0].split(separator: " ")[...])
        do throws(Words.Malformed) {
            switch message.type {
            case 0 where lines.count == 3:
                let (round, pause) = (try words.round(), try words.next(PauseSwitch.init(word:)))
                let state = try words.next { AutopilotStatus.State(rawValue: String($0)) }
                // Version 1.1 neither sends nor reads this word.
                let isHealed = (try? words.truth()) == true
                self = .survey(
                    round: round,
                    pause,
                    AutopilotStatus(state: state, step: lines[1], reason: lines[2], isHealed: isHealed)
                )
            case 1: self = .report(round: try words.round(), try Report(&words))
            case 2: self = .order(round: try words.round(), try Order(&words))
            case 3: self = .proposal(try words.next(Promise.init(word:)))
            case 4: self = .promise(name: try words.id())
            case 5: self = .verdict(name: try words.id(), isFormed: try words.truth())
            case 6: self = .drain(try words.truth())
            case 7: self = .farewell
            default: return nil
            }
        } catch {
            return nil
        }
    }

    var message: ModuleMessage {
        let (type, text): (UInt8, String) =
            switch self {
            case .survey(let round, let pause, let status):
                (
                    0,
                    "\(round) \(pause.word) \(status.state)\(status.isHealed ? " true" : "")\n\(status.step)\n\(status.reason)"
                )
            case .report(let round, let report): (1, "\(round) \(report.text)")
            case .order(let round, let order): (2, "\(round) \(order.text)")
            case .proposal(let promise): (3, promise.word)
            case .promise(let name): (4, "\(name)")
            case .verdict(let name, let isFormed): (5, "\(name) \(isFormed)")
            case .drain(let isOn): (6, "\(isOn)")
            case .farewell: (7, "")
            }
        return ModuleMessage(module: Self.module, type: type, payload: Array(text.utf8))
    }
}

/// A node's description of itself.
struct Report: Equatable, Sendable {
    struct Flags: OptionSet, Sendable {
        let rawValue: UInt32

        static let isOn = Flags(rawValue: 1)
        /// The node carries out a step, or waits for the result of a hand-over or a formation.
        static let isBusy = Flags(rawValue: 2)
        static let isDraining = Flags(rawValue: 4)
        static let isGrowing = Flags(rawValue: 8)
        /// A replica that follows the changes of its primary.
        static let isInStep = Flags(rawValue: 16)
        static let holdsKeys = Flags(rawValue: 32)
        /// The node has given away slots to balance the cluster during the last day.
        static let hasShed = Flags(rawValue: 64)
        /// The node has found no slots whose move would help during the last hour.
        static let cannotShed = Flags(rawValue: 128)
        static let hasLeft = Flags(rawValue: 256)
        static let hasOpenSlots = Flags(rawValue: 512)
        /// The node would refuse clients if it had slots.
        static let cannotServe = Flags(rawValue: 1024)
        /// A restarted primary that waits for a silent replica, which may have the only data of its shard.
        static let awaitsCopy = Flags(rawValue: 2048)
        /// A replica that has no data of its shard.
        static let lacksCopy = Flags(rawValue: 4096)
    }

    var flags: Flags = .isOn
    /// The node's role as it sees it. The coordinator plans only if it sees the same.
    var role = ""
    var pause = PauseSwitch()
    var usage = NodeUsage()
    /// The room that the node's smallest slot needs, if that was too much for a recent move; else 0.
    var leastRoom = 0

    fileprivate var text: String {
        "\(flags.rawValue) \(role) \(pause.word) \(usage.dataBytes) \(usage.freeBytes ?? -1) \(usage.load) \(leastRoom)"
    }
}

extension Report {
    fileprivate init(_ words: inout Words) throws(Words.Malformed) {
        flags = Flags(rawValue: try words.next { UInt32($0) })
        (role, pause) = (try words.next { String($0) }, try words.next(PauseSwitch.init(word:)))
        usage.dataBytes = max(0, try words.amount())
        if case let free = try words.amount(), free >= 0 { usage.freeBytes = free }
        usage.load = max(0, try words.amount())
        leastRoom = try words.optionalAmount() ?? 0
    }
}

/// A step, as the node that carries it out is told.
enum Order: Equatable, Sendable {
    /// Become a replica of this primary; with nil, an empty primary.
    case follow(NodeID?)
    case takeOver
    /// With `room`, measure the slots first, and move only those that fit into so many bytes.
    case move(SlotSet, to: NodeID, room: Int? = nil)
    /// Measure the slots, and move so many that the weights of both shards become closer.
    case shed(to: NodeID, Shedding)
    case leave

    fileprivate var text: String {
        switch self {
        case .follow(let primary): primary.map { "follow \($0)" } ?? "release"
        case .takeOver: "takeOver"
        case .move(let slots, let target, let room): "move \(target) \(slots.word) \(room ?? -1)"
        case .shed(let target, let weights):
            "shed \(target) \(weights.memory) \(weights.load) \(weights.target) \(weights.room ?? -1)"
        case .leave: "leave"
        }
    }

    fileprivate init(_ words: inout Words) throws(Words.Malformed) {
        switch try words.next({ $0 }) {
        case "follow": self = .follow(try words.id())
        case "release": self = .follow(nil)
        case "takeOver": self = .takeOver
        case "move":
            let target = try words.id()
            self = .move(try words.next(SlotSet.init(word:)), to: target, room: try words.optionalAmount())
        case "shed":
            self = .shed(
                to: try words.id(),
                Shedding(
                    memory: try words.amount(),
                    load: try words.amount(),
                    target: try words.amount(),
                    room: try words.optionalAmount()
                )
            )
        case "leave": self = .leave
        default: throw Words.Malformed()
        }
    }
}

/// Reads the words of a message. Further words are ignored, so that later versions can add some.
private struct Words {
    struct Malformed: Error {}

    var rest: ArraySlice<Substring>

    mutating func next<Value>(_ parse: (Substring) -> Value?) throws(Malformed) -> Value {
        guard let value = rest.popFirst().flatMap(parse) else { throw Malformed() }
        return value
    }

    mutating func round() throws(Malformed) -> UInt64 { try next { UInt64($0) } }
    mutating func id() throws(Malformed) -> NodeID { try next { NodeID($0) } }
    mutating func truth() throws(Malformed) -> Bool { try next { Bool(String($0)) } }

    /// The bound keeps sums over all nodes from overflowing.
    mutating func amount() throws(Malformed) -> Int { min(max(try next { Int($0) }, -1), 1 << 46) }

    /// Nil if the word is negative, or if an earlier version has left it out.
    mutating func optionalAmount() throws(Malformed) -> Int? {
        guard !rest.isEmpty, case let amount = try amount(), amount >= 0 else { return nil }
        return amount
    }
}
