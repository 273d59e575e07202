// Decides whether the server goes on when it cannot apply or store a change. After such a failure, its data may differ
// from those of the primary or the append-only file.

internal import Configuration
internal import Engine
internal import Glibc
internal import Protocol

extension Worker {
    private static let loggedFailuresPerSecond = 10

    /// Applies `propagation-error-behavior` after a command of the primary or of the append-only file has failed. The
    /// error must still be in the executor's reply.
    func changeDidFail(isFromPrimary: Bool) {
        defer { executor.failedChange = nil }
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
        if failedChangeSecond != executor.now / 1000 { failedChangeCount = 0 }
        failedChangeSecond = executor.now / 1000
        failedChangeCount += 1
        guard mustEnd || failedChangeCount <= Self.loggedFailuresPerSecond else { return }
        let error = executor.reply.unsent.firstError
        var subject = "A command"
        // Several commands may have failed, so the name must belong to this error.
        if let change = executor.failedChange, change.reply.hasPrefix(error) {
            subject = "The command '\(change.name)'"
        }
        let source = isFromPrimary ? "primary" : "append-only file"
        // The text after the error's code may quote keys and values.
        let code = error.prefix { $0 != " " }
        let reason = node.log.userData(String(error.dropFirst(code.count + 1)))
        node.log.warning("== CRITICAL == \(subject) of the \(source) has failed: \(code) \(reason)")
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
