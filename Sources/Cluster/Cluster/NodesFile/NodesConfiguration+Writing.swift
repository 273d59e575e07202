// Writes nodes.conf in the format of Valkey 9.1. CLUSTER NODES has the same node lines, with the address for clients
// and without attributes.

extension NodesConfiguration {
    /// The whole file.
    public func text(busUsesTLS: Bool) -> String {
        var text = ""
        for entry in entries {
            text += entry.line(address: entry.address(busUsesTLS: busUsesTLS))
            text += "\n"
        }
        if let serverVersion { text += "vars apusFormat \(Self.format) apusVersion \(serverVersion)\n" }
        if identity != Identity() { text += "vars\(identity.text)\n" }
        if autopilot != AutopilotRecord() { text += "vars\(autopilot.text)\n" }
        if roll != VoterRoll() { text += "vars voters \(roll.word)\n" }
        if copies != CopyRecord() { text += "vars\(copies.text)\n" }
        if timeouts != TimeoutRecord() { text += "vars\(timeouts.text)\n" }
        if !journal.events.isEmpty { text += "vars\(journal.text)\n" }
        return text + "vars currentEpoch \(currentEpoch) lastVoteEpoch \(lastVoteEpoch)\(handOvers.text)\n"
    }
}

/// The fields in the middle of a line. `NodesTextCache` does not store them, because heartbeats change the times.
struct NodeTimes {
    /// Milliseconds since 1970, 0 for none.
    let pingSent: Int64
    let pongReceived: Int64
    let configEpoch: UInt64
    let isConnected: Bool

    var text: String { "\(pingSent) \(pongReceived) \(configEpoch) \(isConnected ? "connected" : "disconnected")" }
}

extension NodesConfiguration.Entry {
    /// The node's line without the newline.
    func line(address: String) -> String {
        let times = NodeTimes(
            pingSent: pingSent,
            pongReceived: pongReceived,
            configEpoch: configEpoch,
            isConnected: isConnected
        )
        return head(address: address) + times.text + tail
    }

    /// The fields before `NodeTimes`, with a trailing space.
    func head(address: String) -> String { "\(id) \(address) \(flags.text) \(primary?.description ?? "-") " }

    /// The fields after `NodeTimes`: the owned, migrating and importing slots, each with a leading space.
    var tail: String {
        var tail = ""
        for range in slots.ranges { tail += " " + SlotSet.text(of: range) }
        for open in migrating { tail += " [\(open.slot)->-\(open.peer)]" }
        for open in importing { tail += " [\(open.slot)-<-\(open.peer)]" }
        return tail
    }

    fileprivate func address(busUsesTLS: Bool) -> String {
        var text = "\(ip):\(busUsesTLS ? tlsPort : port)@\(busPort),\(announcement.hostname)"
        func add(_ key: String, _ value: String) {
            if !value.isEmpty { text += ",\(key)=\(value)" }
        }
        func add(_ key: String, _ port: UInt16) {
            if port != 0 { text += ",\(key)=\(port)" }
        }
        add("availability-zone", announcement.availabilityZone)
        add("client-tls-port", announcement.clientTLSPort)
        add("client-tcp-port", announcement.clientPort)
        add("client-ipv6", announcement.clientIPv6)
        add("client-ipv4", announcement.clientIPv4)
        // The client port that is not in `ip:port` is always written, even if it is 0.
        text += busUsesTLS ? ",tcp-port=\(port)" : ",tls-port=\(tlsPort)"
        add("nodename", announcement.nodename)
        if let shard { add("shard-id", shard.description) }
        return text
    }
}
