// Tells what is wrong with a node that is alive (docs/internals/sick-nodes.md).

/// It is empty for a node that works well. Members exchange the raw value.
package struct Fitness: OptionSet, Sendable {
    package let rawValue: UInt16

    package init(rawValue: UInt16) { self.rawValue = rawValue }

    /// A primary with this disk refuses writes.
    package static let refusesWrites = Fitness(rawValue: 1 << 0)
    package static let diskErrors = Fitness(rawValue: 1 << 1)
    /// The disk hangs, or is very slow.
    package static let diskStalls = Fitness(rawValue: 1 << 2)
    /// The process runs only now and then.
    package static let processStalls = Fitness(rawValue: 1 << 3)
    /// The node is not sick, but has had long delays during the last seconds.
    package static let delays = Fitness(rawValue: 1 << 4)
    /// The node cannot save nodes.conf, and so can neither vote nor be elected.
    package static let cannotSave = Fitness(rawValue: 1 << 5)
    /// The primary is about to resign.
    static let mayResign = Fitness(rawValue: 1 << 6)
    /// The primary resigns, and sends no message after this report.
    static let resigns = Fitness(rawValue: 1 << 7)

    package var hasSickDisk: Bool { !isDisjoint(with: [.refusesWrites, .diskErrors, .diskStalls]) }
    package var isSick: Bool { hasSickDisk || contains(.processStalls) }

    /// The worst symptom, for the operator.
    var symptom: String {
        if !isDisjoint(with: [.refusesWrites, .diskErrors]) { return "it cannot write to its disk" }
        if contains(.diskStalls) { return "its disk hangs or is very slow" }
        return contains(.processStalls) ? "its process runs only now and then" : "it cannot save nodes.conf"
    }

    // MARK: On the bus

    private static let module = ModuleMessage.moduleID("apusvital")

    var message: ModuleMessage {
        let payload = [rawValue >> 8, rawValue].map(UInt8.init(truncatingIfNeeded:))
        return ModuleMessage(module: Self.module, type: 0, payload: payload)
    }

    /// Nil if the message belongs to another module. A later version may add bytes.
    init?(_ message: ModuleMessage) {
        guard message.module == Self.module, message.type == 0, message.payload.count >= 2 else { return nil }
        self.init(rawValue: UInt16(message.payload[0]) << 8 | UInt16(message.payload[1]))
    }
}
