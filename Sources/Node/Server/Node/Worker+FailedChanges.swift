// Decides whether the server goes on when it cannot apply or store a change. After such a failure, its data may differ
// from those of the primary or the append-only file.

internal import ApusCluster
internal import ApusConfiguration
internal import ApusEngine
internal import ApusProtocol
internal import ApusStorage
internal import ApusSystem
internal import Synchronization

extension Worker {
    /// Applies `propagation-error-behavior` after a command of the primary or of the append-only file has failed. The
    /// error must still be in the executor's reply.
    ///
    /// - Parameter link: the link to the primary; nil for the file.
    func changeDidFail(of link: PrimaryLink?) {
        let isFromPrimary = link != nil
        let failedChange = executor.logger.takeFailedChange()
        // The executor also counts errors that a script catches, and those of other clients during a slow script.
        let lines = executor.reply.unsent.array.split(separator: UInt8(ascii: "\n"))
        let errorCount = lines.count { $0.first == UInt8(ascii: "-") }
        guard errorCount > 0 else { return }
        node.replication.failedChangeCount.add(errorCount, ordering: .relaxed)
        defer {
            if let link { diverge(from: link) } else { node.storage.loading.withLock { $0.hasFailedChange = true } }
        }
        let mustEnd =
            switch configuration.propagationErrorBehavior {
            case .ignore: false
            // Clients of a writable replica may have caused the difference on purpose.
            case .panic: !isFromPrimary || configuration.isReplicaReadOnly
            case .panicOnReplicas: isFromPrimary && configuration.isReplicaReadOnly
            }
        guard failedChangeLog.admit(at: executor.now) || mustEnd else { return }
        let error = executor.reply.unsent.firstError
        var subject = "A command"
        // Several commands may have failed, so the name must belong to this error.
        if let change = failedChange, change.reply.hasPrefix(error) {
            subject = "The command '\(change.name)'"
        }
        let source = isFromPrimary ? "primary" : "append-only file"
        // The text after the error's code may quote keys and values.
        let code = error.prefix { $0 != " " }
        let reason = node.log.userData(String(error.dropFirst(code.count + 1)))
        node.log.warning("== CRITICAL == \(subject) of the \(source) has failed: \(code) \(reason)")
        if mustEnd { end(because: "propagation-error-behavior does not allow this") }
    }

    /// Stops confirming changes until a full resynchronization. The failed command is not in the change log yet.
    private func diverge(from link: PrimaryLink) {
        var delay: Int64?
        node.replication.changeStatus(link) { [offset = node.storage.changeLog.endOffset] status in
            delay = status.divergence.noteFailure(after: offset, at: Clock.coarseMonotonicMilliseconds())
            status.upToDateAt = nil
        }
        guard let delay else { return }
        // With another replication ID, neither this process nor its files can continue the history of the primary.
        node.storage.changeLog.renameHistory()
        let stamp = ContactStamp(configuration)
        node.cluster?.tell { context in
            stamp.store(nil)
            context.state.handle(.upToDate(nil), at: context.now)
            context.state.handle(.loaded(history: 0, offset: 0), at: context.now)
        }
        node.log.warning(
            "This replica differs from its primary. It confirms no change, cannot be elected, and copies all data again "
                + "in \(delay / 1000) s"
        )
    }

    /// Applies `replica-ignore-disk-write-errors` after changes of the primary have run, and before they are confirmed.
    func endIfDiskFails() {
        guard !configuration.replicaIgnoresDiskErrors,
            core.conditions.current.writeRefusal?.isAboutDisk == true, node.storage.diskFailure(configuration) != nil
        else { return }
        end(because: "this replica cannot write to its disk, and replica-ignore-disk-write-errors is off")
    }

    private func end(because reason: String) {
        let line = "The server ends, because \(reason)."
        node.log.warning(line)
        node.lifecycle.end(failure: line)
    }
}
