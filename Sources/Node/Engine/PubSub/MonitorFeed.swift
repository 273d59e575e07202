// MONITOR: shows the commands that run to monitoring clients.

internal import ApusCommands
internal import ApusConfiguration
public import ApusProtocol

struct MonitorFeed {
    let executor: Executor

    /// Sends a command to all monitoring clients, unless its flags hide it. Secret arguments are replaced. The messages
    /// are posted while the partitions are still locked, so that commands on the same key are shown in the order in
    /// which they ran.
    func feed(_ command: Command, _ arguments: Arguments, _ session: Session, from source: CallSource? = nil) {
        // Redis shows EXEC after the commands of its transaction. This function is called after a command's body, which
        // gives the same order. Scripts are shown before they run (`ScriptCommands`).
        guard !command.flags.contains(.admin), !command.flags.contains(.skipMonitor) else {
            return
        }
        show(command, arguments, session, from: source)
    }

    /// - Parameter source: nil for the running command.
    func show(_ command: Command, _ arguments: Arguments, _ session: Session, from source: CallSource? = nil) {
        let source = source ?? executor.source(of: session)
        let monitors = executor.adopted.monitors.filter { $0.view.counted.contains(source) }
        guard !monitors.isEmpty else { return }
        let microseconds = executor.host.unixMicroseconds
        let words = (0..<arguments.count).map { index in
            command.secrets.contains(index, of: arguments) ? "\"\(Secrets.placeholder)\"" : quoted(arguments[index])
        }.joined(separator: " ")
        let fraction = String(String(1_000_000 + microseconds % 1_000_000).dropFirst())
        let stamp = "\(microseconds / 1_000_000).\(fraction)"
        let origin = executor.isInScript ? "lua" : session.monitorAddress
        let line = Array("+\(stamp) [\(session.database) \(origin)] \(words)\r\n".utf8)
        for (monitor, _) in monitors {
            executor.post(.deliver(line, sessionID: monitor.id), to: monitor.worker)
        }
    }
}

/// Returns the first `limit` of `bytes` in double quotes, with escapes for characters that are not printable.
public func quoted(_ bytes: Bytes, limit: Int = .max) -> String {
    String(decoding: quoted(bytes[0..<min(bytes.count, limit)].array), as: UTF8.self)
}
