// Describes a client for CLIENT LIST and the log.

internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol

extension Client {
    var flagText: String {
        var text = ""
        if isMonitor { text += "O" }
        if isReplica { text += "S" }
        if isPrimary { text += "M" }
        if isSubscriber { text += "P" }
        if slotImport != nil { text += "i" }
        if isBlocked { text += "b" }
        if transaction != nil { text += "x" }
        if let tracking {
            text += "t"
            if tracking.isTargetGone { text += "R" }
            if tracking.options.contains(.broadcast) { text += "B" }
        }
        if watches.contains(where: \.isBroken) { text += "d" }
        if obstacles.contains(.closing) { text += "c" }
        if obstacles.contains(.killed) { text += "A" }
        if isUnixSocket { text += "U" }
        if isReadOnly { text += "r" }
        if isNoEvict { text += "e" }
        if isNoTouch { text += "T" }
        if obstacles.contains(.importSource) { text += "I" }
        return text.isEmpty ? "N" : text
    }

    /// Returns the client's line of CLIENT LIST, without a line break. Sizes are in bytes, and ages in seconds.
    func line(now: Int64) -> String {
        let transactionBytes = transaction?.byteCount ?? 0
        let fields: [(String, String)] = [
            ("id", "\(id)"), ("addr", address), ("laddr", localAddress), ("fd", "\(file)"),
            ("name", name.text), ("age", "\((now - createdAt) / 1000)"), ("idle", "\((now - lastInteraction) / 1000)"),
            ("flags", flagText), ("db", "\(database)"), ("sub", "\(subscriptionCount(.plain))"),
            ("psub", "\(subscriptionCount(.pattern))"), ("ssub", "\(subscriptionCount(.sharded))"),
            ("multi", "\(transaction?.queued.count ?? -1)"),
            ("qbuf", "\(input.count - partial.parsedByteCount + borrowedByteCount)"),
            ("qbuf-free", "\(input.allocatedByteCount - input.count)"),
            ("argv-mem", "0"), ("multi-mem", "\(transactionBytes)"),
            ("rbs", "\(outputMemoryByteCount)"), ("rbp", "\(pending?.allocatedByteCount ?? 0)"),
            ("obl", "\(pendingByteCount)"), ("oll", "0"), ("omem", "\(outputMemoryByteCount)"),
            ("tot-mem", "\(memoryByteCount + borrowedByteCount)"), ("events", hasOutput ? "rw" : "r"),
            ("cmd", lastCommand?.name ?? "NULL"), ("user", user?.name.text ?? "(superuser)"),
            ("redir", "\(shownTrackingTarget)"), ("resp", "\(version)"),
            // Fields that Redis 7.0 does not have come after those that it has.
            ("watch", "\(watches.reduce(0) { $0 + $1.keyCount })"), ("lib-name", libraryName.text),
            ("lib-ver", libraryVersion.text),
            ("capa", followsRedirections ? "r" : ""),
            ("tot-net-in", "\(receivedByteCount)"), ("tot-net-out", "\(sentByteCount)"),
            ("tot-cmds", "\(commandCount)"),
        ]
        return fields.map { "\($0)=\($1)" }.joined(separator: " ")
    }

    /// Returns the line for the log, which may hide the names of the client and its user.
    func description(for log: Log) -> String {
        line(now: lastInteraction).split(separator: " ").map { field in
            guard let label = ["name=", "user="].first(where: { field.hasPrefix($0) }) else { return String(field) }
            return label + log.userData(String(field.dropFirst(label.count)))
        }.joined(separator: " ")
    }
}

extension Array<UInt8> {
    var text: String { String(decoding: self, as: UTF8.self) }
}
