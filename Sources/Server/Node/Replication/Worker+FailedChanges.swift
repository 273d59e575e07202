// Decides whether the server goes on when it cannot apply or store a change. After such a failure, its data may differ
// from those of the primary or the append-only file.

internal import Configuration
internal import Engine
internal import Glibc
internal import Protocol

extension Worker {
    /// Applies `propagation-error-behavior` after a command of the primary or of the append-only file has failed. The
    /// error must still be in the executor's reply.
    func changeDidFail(isFromPrimary: Bool) {
        // The executor also counts errors that a script catches, and those of other clients during a slow script.
        let lines = executor.reply.unsent.array.split(separator: UInt8(ascii: "\n"))
        guard lines.contains(where: { $0.first == UInt8(ascii: "-") }) else { return }
        let mustEnd =
            switch configuration.propagationErrorBehavior {
            case .ignore: false
            // Clients of a writable replica may have caused the difference on purpose.
            case .panic: !isFromPrimary || configuration.isReplicaReadOnly
            case .panicOnReplicas: isFromPrimary && configuration.isReplicaReadOnly
            }
        guard mustEnd || failedChangeSecond != executor.now / 1000 else { return }
        failedChangeSecond = executor.now / 1000
        let source = isFromPrimary ? "primary" : "append-only file"
        node.log.warning("== CRITICAL == A command of the \(source) has failed: \(executor.reply.unsent.firstError)")
        if mustEnd { end(because: "propagation-error-behavior does not allow this") }
    }

    /// Applies `replica-ignore-disk-write-errors` after changes of the primary have run, and before they are confirmed.
    func endIfDiskFails() {
        guard !configuration.replicaIgnoresDiskErrors,
            core.conditions.current.writeRefusal?.hasPrefix("MISCONF") == true
        else { return }
        end(because: "this replica cannot write to its disk, and replica-ignore-disk-write-errors is off")
    }

    private func end(because reason: String) -> Never {
        node.log.warning("The server ends, because \(reason).")
        _exit(1)  // Not exit(): it would destroy objects that other threads still use.
    }
}
