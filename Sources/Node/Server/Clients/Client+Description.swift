// Describes a client for CLIENT LIST and the log.

internal import ApusCommands
internal import ApusEngine
package import ApusProtocol
package import ApusSystem

extension Client {
    var flagText: String {
        var text = ""
        if isMonitor { text += "O" }
        if isReplica { text += "S" }
        if isPrimary { text += "M" }
        if isSubscriber { text += "P" }
        if slotImport != nil { text += "i" }
        if remote != nil { text += "g" }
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
        let line = ReplyBuffer(capacity: 512)
        writeLine(to: line, now: now)
        defer { extendLifetime(line) }
        return line.unsent.text
    }

    package func writeLine(to line: ReplyBuffer, now: Int64) {
        let transactionBytes = transaction?.byteCount ?? 0
        @inline(__always) func add(_ name: StaticString, _ text: String) {
            line.append(name)
            line.append(text)
        }
        @inline(__always) func add(_ name: StaticString, _ number: some BinaryInteger) {
            line.append(name)
            line.append(digitsOf: Int64(number))
        }
        add("id=", id)
        add(" addr=", address)
        add(" laddr=", localAddress)
        add(" fd=", file)
        add(" name=", name.text)
        add(" age=", (now - createdAt) / 1000)
        add(" idle=", (now - lastInteraction) / 1000)
        add(" flags=", flagText)
        add(" db=", database)
        add(" sub=", subscriptionCount(.plain))
        add(" psub=", subscriptionCount(.pattern))
        add(" ssub=", subscriptionCount(.sharded))
        add(" multi=", transaction?.queued.count ?? -1)
        add(" qbuf=", input.count - partial.parsedByteCount + borrowedByteCount)
        add(" qbuf-free=", input.allocatedByteCount - input.count)
        add(" argv-mem=0 multi-mem=", transactionBytes)
        add(" rbs=", outputMemoryByteCount)
        add(" rbp=", pending?.allocatedByteCount ?? 0)
        add(" obl=", pendingByteCount)
        add(" oll=0 omem=", outputMemoryByteCount)
        add(" tot-mem=", memoryByteCount + borrowedByteCount)
        add(" events=", hasOutput ? "rw" : "r")
        add(" cmd=", lastCommand?.name ?? "NULL")
        add(" user=", user?.name.text ?? "(superuser)")
        add(" redir=", shownTrackingTarget)
        add(" resp=", version)
        // Fields that Redis 7.0 does not have come after those that it has.
        add(" watch=", watches.reduce(0) { $0 + $1.keyCount })
        add(" lib-name=", libraryName.text)
        add(" lib-ver=", libraryVersion.text)
        add(" capa=", followsRedirections ? "r" : "")
        add(" tot-net-in=", receivedByteCount)
        add(" tot-net-out=", sentByteCount)
        add(" tot-cmds=", commandCount)
    }

    /// Returns the line for the log, which may hide the names of the client and its user.
    package func description(for log: Log) -> String {
        line(now: lastInteraction).split(separator: " ").map { field in
            guard let label = ["name=", "user="].first(where: { field.hasPrefix($0) }) else { return String(field) }
            return label + log.userData(String(field.dropFirst(label.count)))
        }.joined(separator: " ")
    }
}

extension Session {
    /// The ID of the client that gets the invalidation messages: 0 for the client itself, and −1 without tracking.
    package var shownTrackingTarget: Int64 { tracking.map { $0.target?.id ?? 0 } ?? -1 }
}
