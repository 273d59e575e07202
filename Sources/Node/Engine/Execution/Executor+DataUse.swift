// Finds out whether the replies of a run may show data. Only such replies wait for `replica-write-quorum`.
//
// The commands are examined once for each batch. A command that is refused or redirected takes its share back, so
// commands that run pay nothing for this.

internal import ApusCommands
internal import ApusProtocol

enum DataUse: Equatable {
    case none
    /// Commands on data have begun while this node was a primary that holds no slots.
    case withoutSlots
    /// Only the present batch has commands on data. This many of them were answered without a look at the data.
    case inBatch(skippedCount: UInt8)
    /// Only the present request uses data. A node with caches examines each request, because a SELECT may precede it.
    case inRequest
    case certain
}

extension Executor {
    /// Whether a reply of the present run may show or confirm data of this node's slots, beyond those of caches.
    /// Known only with `replica-write-quorum`.
    public var hasUsedData: Bool {
        // The node may have got slots during the run.
        frame.dataUse == .withoutSlots ? !adopted.isWithoutSlots : frame.dataUse != .none
    }

    /// Notes that the prepared requests are about to run.
    @inline(__always)
    func noteBatch() {
        switch frame.dataUse {
        case .inBatch, .inRequest: frame.dataUse = .certain
        default: break
        }
        frame.cacheUse.isOn = !adopted.caches.isEmpty
        guard frame.dataUse != .certain, !frame.cacheUse.isOn, prepared.useData else { return }
        frame.dataUse =
            adopted.isWithoutSlots ? .withoutSlots : frame.dataUse == .none ? .inBatch(skippedCount: 0) : .certain
    }

    func noteDataInRequest() {
        guard frame.dataUse != .certain else { return }
        frame.dataUse = adopted.isWithoutSlots ? .withoutSlots : frame.dataUse == .none ? .inRequest : .certain
    }

    /// Notes that the reply to a prepared request does not depend on any data.
    func noteReplyWithoutData(to command: Command) {
        if frame.dataUse == .inRequest { return frame.dataUse = .none }
        guard command.usesData, case .inBatch(let count) = frame.dataUse else { return }
        frame.dataUse = Int(count) + 1 < prepared.dataUseCount ? .inBatch(skippedCount: count + 1) : .none
    }
}
