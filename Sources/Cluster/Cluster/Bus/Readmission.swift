// Tells the members that CLUSTER MEET has brought back a node which they may have on their blacklists.

/// A MODULE message with the 40 digits of the node's id.
struct Readmission: Equatable {
    private static let module = ModuleMessage.moduleID("apusnodes")

    let node: NodeID

    var message: ModuleMessage { ModuleMessage(module: Self.module, type: 0, payload: Array(node.description.utf8)) }
}

extension Readmission {
    /// Nil for another message.
    init?(_ message: ModuleMessage) {
        guard message.module == Self.module, message.type == 0, let node = NodeID(digits: message.payload) else {
            return nil
        }
        self.node = node
    }
}
