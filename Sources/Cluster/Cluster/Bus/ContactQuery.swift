// The query with which a primary checks that another primary still receives its messages. While a majority answers, no
// replica can automatically replace the asking primary (see `Lease`).

/// The query “do you hear me?” and its answer, as a MODULE message.
struct ContactQuery: Equatable {
    /// The module id that marks these messages: the name “apuslease” with version 0.
    static let module = ModuleMessage.moduleID("apuslease")

    enum Kind: UInt8 {
        case question, answer
        /// The sender hears the asking node, but gives it no contact, because another node may have replaced it.
        case refusal
    }

    let kind: Kind
    /// When the query was sent, in milliseconds of the sender's clock. The answer contains the same number.
    let askedAt: Int64

    init(_ kind: Kind, askedAt: Int64) { (self.kind, self.askedAt) = (kind, askedAt) }

    /// Nil if the message belongs to another module, or has a format that this version does not know.
    init?(_ message: ModuleMessage) {
        guard message.module == Self.module, let kind = Kind(rawValue: message.type), message.payload.count == 8 else {
            return nil
        }
        self.kind = kind
        askedAt = message.payload.reduce(0) { $0 << 8 | Int64($1) }
    }

    var message: ModuleMessage {
        let payload = (0..<8).map { UInt8(truncatingIfNeeded: askedAt >> (56 - 8 * $0)) }
        return ModuleMessage(module: Self.module, type: kind.rawValue, payload: payload)
    }
}
