// Finds out whether the replies of a run may show data. Only such replies wait for `replica-write-quorum`.
//
// The commands are examined once for each batch. A command that is refused or redirected takes its share back, so
// commands that run pay nothing for this.

internal import ApusCommands

enum DataUse: Equatable {
    case none
    /// Commands on data have begun while this node was a primary that holds no slots.
    case withoutSlots
    /// Only the present batch has commands on data. This many of them were answered without a look at the data.
    case inBatch(skippedCount: UInt8)
    case certain
}

extension Executor {
    /// Whether a reply of the present run may show or confirm data of this node's slots. Known only with
    /// `replica-write-quorum`.
    public var hasUsedData: Bool {
        // The node may have got slots during the run.
        frame.dataUse == .withoutSlots ? !adopted.isWithoutSlots : frame.dataUse != .none
    }

    /// Notes that the prepared requests are about to run.
    @inline(__always)
    func noteBatch() {
        if case .inBatch = frame.dataUse { frame.dataUse = .certain }
        guard frame.dataUse != .certain, prepared.useData else { return }
        frame.dataUse =
            adopted.isWithoutSlots ? .withoutSlots : frame.dataUse == .none ? .inBatch(skippedCount: 0) : .certain
    }

    /// Notes that the reply to a prepared request does not depend on any data.
    func noteReplyWithoutData(to command: Command) {
        guard command.usesData, case .inBatch(let count) = frame.dataUse else { return }
        frame.dataUse = Int(count) + 1 < prepared.dataUseCount ? .inBatch(skippedCount: count + 1) : .none
    }
}
