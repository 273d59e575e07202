// With `appendfsync always`, no reply may show a change that a restart would take back. Replies cannot wait for a disk
// that has failed, so commands on the keys of its missing changes are refused. All other keys stay readable.

package import ApusCommands
package import ApusEngine
internal import ApusKeyspace
package import ApusProtocol
internal import Synchronization

/// Thread: the disk thread changes it, and the workers ask it.
package final class UnsavedKeys: KeyGuard {
    private struct Failure {
        unowned let file: AppendOnlyFile
        /// If two keys share a hash, one is refused needlessly.
        var hashes: Set<UInt64> = []
        var coversAllKeys = false
        /// The changes up to this offset of the log were examined.
        var offset: Int64 = -1
    }

    private static let refusal = CommandRefusal(
        .failingDisk,
        "MISCONF The append-only file cannot be written, and lacks the last change of a key of this command"
    )

    private let context: KeyGuardContext
    private let failure = Mutex<Failure?>(nil)

    package init(_ context: KeyGuardContext) { self.context = context }

    // MARK: For the disk thread

    func begin(for file: AppendOnlyFile) {
        guard failure.withLock({ $0 == nil }) else { return }
        failure.withLock { $0 = Failure(file: file) }
        context.pinnedKeys.addUnlisted(1)
        context.setActive(true)
    }

    /// - Parameter blocks: whole commands, which end at `offset`.
    func add(_ blocks: [[UInt8]], endingAt offset: Int64, _ table: CommandTable) {
        let found = blocks.map { $0.withBytes { hashesOfChangedKeys(in: $0, table) } }
        failure.withLock { failure in
            for hashes in found {
                if let hashes { failure?.hashes.formUnion(hashes) } else { failure?.coversAllKeys = true }
            }
            failure?.offset = offset
        }
    }

    func end() {
        guard failure.withLock({ $0.take() != nil }) else { return }
        context.setActive(false)
        context.pinnedKeys.addUnlisted(-1)
    }

    /// Returns nil if any key may have changed, as by FLUSHALL.
    private func hashesOfChangedKeys(in block: Bytes, _ table: CommandTable) -> [UInt64]? {
        let requests = RequestBatch()
        var partial = PartialRequest()
        var hashes: [UInt64] = []
        var offset = 0
        while offset < block.count {
            let (end, _) = requests.fill(
                from: block,
                at: offset,
                limits: RequestLimits(bulkByteCount: .max),
                partial: &partial
            )
            guard exchange(&offset, with: end) < end else { return nil }
            // An annotation reads as an unknown command.
            for arguments in (0..<requests.count).map({ requests[$0] }) {
                guard let command = table.command(recordedAs: arguments), command.arity.allows(arguments.count) else {
                    continue
                }
                if command.flags.contains(.write), command.keys.isEmpty, command.group != .scripting { return nil }
                command.forEachChangedKey(in: arguments) { hashes.append(context.partitions.hash(of: arguments[$0])) }
            }
        }
        return withExtendedLifetime(requests) { hashes }
    }

    // MARK: For the workers

    package func verdict(on work: WorkUnit, _ shard: ShardAccess) -> Verdict {
        guard shard.hasUnsavedChanges else { return .run }
        var hashes = work.otherKeys.map { shard.withKey($0, \.hash) }
        work.forEachCommand { hashes += self.hashes(of: $0, $1) }
        return verdict(on: hashes)
    }

    package func withholdsKeys(of command: Command, _ arguments: Arguments, in database: Int, _ shard: ShardAccess)
        -> Bool
    {
        // A write that gets this far belongs to work that was admitted before the failure, and must be completed.
        guard shard.hasUnsavedChanges, !command.flags.contains(.write) else { return false }
        return verdict(on: hashes(of: command, arguments)) == .refuse(Self.refusal)
    }

    private func hashes(of command: Command, _ arguments: Arguments) -> [UInt64] {
        command.allKeyPositions(in: arguments).map { context.partitions.hash(of: arguments[$0]) }
    }

    private func verdict(on hashes: [UInt64]) -> Verdict {
        failure.withLock { failure in
            guard let failure, !hashes.isEmpty else { return .run }
            if failure.coversAllKeys || hashes.contains(where: failure.hashes.contains) { return .refuse(Self.refusal) }
            return failure.file.holdsReplies && failure.offset < failure.file.endOffset ? .postpone(.busy) : .run
        }
    }
}
