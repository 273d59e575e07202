// MONITOR: shows the commands that run to monitoring clients. Also posts messages to workers and wakes them.

internal import ApusCommands
internal import ApusConfiguration
public import ApusProtocol

extension Executor {
    /// Sends a command to all monitoring clients, unless its flags hide it. Secret arguments are replaced. The messages
    /// are posted while the partitions are still locked, so that commands on the same key are shown in the order in
    /// which they ran.
    func feedMonitors(_ command: Command, _ arguments: Arguments, _ session: Session) {
        // Redis shows EXEC after the commands of its transaction. This function is called after a command's body, which
        // gives the same order. Scripts are shown before they run (`ScriptCommands`).
        guard !command.flags.contains(.admin), !command.flags.contains(.skipMonitor) else {
            return
        }
        showMonitors(command, arguments, session)
    }

    func showMonitors(_ command: Command, _ arguments: Arguments, _ session: Session) {
        let microseconds = host.unixMicroseconds
        let words = (0..<arguments.count).map { index in
            command.secrets.contains(index, of: arguments) ? "\"\(Secrets.placeholder)\"" : quoted(arguments[index])
        }.joined(separator: " ")
        let fraction = String(String(1_000_000 + microseconds % 1_000_000).dropFirst())
        let stamp = "\(microseconds / 1_000_000).\(fraction)"
        let origin = isInScript ? "lua" : session.monitorAddress
        let line = Array("+\(stamp) [\(session.database) \(origin)] \(words)\r\n".utf8)
        for monitor in adopted.monitors { post(.deliver(line, sessionID: monitor.id), to: monitor.worker) }
    }

    /// Posts a message. Its receiver is woken when the partitions are unlocked.
    func post(_ message: Message, to worker: Int) {
        core.post(message, to: worker, quietly: true)
        if worker != index { notices.noteMessage(to: worker) }
        if core.inboxes[worker].isCrowded { workerObstacles.setCongested(true) }
    }

    func wakeOthers() {
        if notices.mustWakeReaders { wakeReaders() }
        guard notices.hasReceivers else { return }
        for worker in notices.takeReceivers() { core.inboxes[worker].wakeIfAsleep() }
    }

    /// Wakes the workers that send the recorded changes to replicas.
    public func wakeReaders() {
        notices.didWakeReaders()
        core.wake(workers: recorder?.readingWorkers ?? 0)
    }
}

/// Returns the first `limit` of `bytes` in double quotes, with escapes for characters that are not printable.
public func quoted(_ bytes: Bytes, limit: Int = .max) -> String {
    String(decoding: quoted(bytes[0..<min(bytes.count, limit)].array), as: UTF8.self)
}
