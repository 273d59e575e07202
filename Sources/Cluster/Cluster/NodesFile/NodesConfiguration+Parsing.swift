// Parses nodes.conf in the formats of Redis 7.0 (`ip:port@busport,hostname`) and Valkey 9.1 (with attributes).
//
// Like these servers, it accepts any white space between fields, ignores the rest of a line after a zero byte, and does
// not check the fields that mean nothing after a restart.

import ApusProtocol

extension NodesConfiguration {
    /// - Parameter busUsesTLS: whether the port in a file of Redis 7.0 is the one for TLS. The file does not say.
    public init(parsing bytes: [UInt8], busUsesTLS: Bool) throws(NodesConfigurationError) {
        (entries, currentEpoch, lastVoteEpoch) = ([], 0, 0)
        var names: Set<NodeID> = []
        var assigned = SlotSet()
        var hasMyself = false
        let text = bytes.starts(with: "\u{feff}".utf8) ? bytes.dropFirst(3) : bytes[...]
        let lines = text.split(
            separator: UInt8(ascii: "\n"),
            omittingEmptySubsequences: false
        )
        try Self.checkFormat(lines)
        for (position, line) in lines.enumerated() {
            let fields = Self.fields(of: line)
            guard let first = fields.first else { continue }
            do throws(Failure) {
                if first == "vars" {
                    try readVariables(fields)
                    continue
                }
                var entry = try Entry(parsing: fields, busUsesTLS: busUsesTLS)
                guard names.insert(entry.id).inserted else { throw Failure(.duplicateID(entry.id)) }
                // The first owner of a slot keeps it, and heartbeats correct that.
                entry.slots = entry.flags.contains(.replica) ? SlotSet() : entry.slots.subtracting(assigned)
                assigned.formUnion(entry.slots)
                if entry.flags.contains(.myself) {
                    guard !hasMyself else { throw Failure(.severalEntriesForMyself) }
                    hasMyself = true
                }
                entries.append(entry)
            } catch {
                throw NodesConfigurationError(line: position + 1, reason: error.reason)
            }
        }
        guard hasMyself else { throw NodesConfigurationError(line: lines.count, reason: .noMyself) }
    }

    /// Whether the file from which this was parsed has lost its end. Such a file may name only this node and its slots.
    ///
    /// A server writes the epochs last. Only a file without shard ids may be one that was written by hand without them.
    package func wasCutShort(_ bytes: [UInt8]) -> Bool {
        entries.contains { $0.shard != nil }
            && !bytes.split(separator: UInt8(ascii: "\n")).contains {
                let fields = Self.fields(of: $0)
                return fields.first == "vars" && fields.dropLast().contains("lastVoteEpoch")
            }
    }

    /// Runs before all other checks, because the lines of a newer format may look damaged.
    private static func checkFormat(_ lines: [ArraySlice<UInt8>]) throws(NodesConfigurationError) {
        for (position, line) in lines.enumerated() where line.starts(with: "vars apusFormat ".utf8) {
            guard let named = fields(of: line).dropFirst(2).first.flatMap({ Int($0) }), named > format else { continue }
            throw NodesConfigurationError(line: position + 1, reason: .newerFormat(named))
        }
    }

    private static func fields(of line: ArraySlice<UInt8>) -> [Substring] {
        let fields = line.prefix { $0 != 0 }.split { $0 == UInt8(ascii: " ") || (9...13).contains($0) }
        return fields.map { field in
            let isQuoted = field.count > 1 && field.first == field.last && "\"'".utf8.contains(field[field.startIndex])
            return String(decoding: isQuoted ? field.dropFirst().dropLast() : field, as: UTF8.self)[...]
        }
    }

    /// Parses the `vars` line. Ignores unknown names, because a newer server may have written them.
    private mutating func readVariables(_ fields: [Substring]) throws(Failure) {
        var position = 1
        while position + 1 < fields.count {
            let (name, value) = (fields[position], fields[position + 1])
            if name == "currentEpoch" { currentEpoch = try number(value, "currentEpoch") }
            if name == "lastVoteEpoch" { lastVoteEpoch = try number(value, "lastVoteEpoch") }
            if name == "apusVersion" { serverVersion = value.isEmpty ? nil : String(value) }
            if name == SlotJournal.name { journal.read(value) }
            guard identity.read(name, value), handOvers.read(name, value), autopilot.read(name, value),
                roll.read(name, value), copies.read(name, value), timeouts.read(name, value)
            else {
                throw Failure(.invalidVariable(String(name), value: String(value)))
            }
            position += 2
        }
    }
}

/// A reason without the number of its line.
private struct Failure: Error {
    let reason: NodesConfigurationError.Reason

    init(_ reason: NodesConfigurationError.Reason) { self.reason = reason }
}

private func number<Number: FixedWidthInteger>(_ text: Substring, _ field: String) throws(Failure) -> Number {
    guard let number = Number(text) else { throw Failure(.invalidNumber(String(text), field: field)) }
    return number
}

extension NodesConfiguration.Entry {
    fileprivate init(parsing fields: [Substring], busUsesTLS: Bool) throws(Failure) {
        guard fields.count >= 8 else { throw Failure(.tooFewFields(fields.count)) }
        guard let id = NodeID(fields[0]) else { throw Failure(.invalidID(String(fields[0]))) }
        self.id = id
        (ip, port, tlsPort, busPort, announcement) = ("", 0, 0, 0, NodeAnnouncement())
        (slots, migrating, importing) = (SlotSet(), [], [])
        flags = []
        for word in fields[2].split(separator: ",") {
            guard let flag = NodeFlags(word: word) else { throw Failure(.unknownFlag(String(word))) }
            flags.insert(flag)
        }
        // No node may have both roles, and this node must have one. The role of another node can still be unknown.
        let roles = flags.intersection([.primary, .replica])
        guard roles != [.primary, .replica], !roles.isEmpty || !flags.contains(.myself) else {
            throw Failure(.invalidRole(String(fields[2])))
        }
        if fields[3] != "-" {
            guard let primary = NodeID(fields[3]) else { throw Failure(.invalidPrimary(String(fields[3]))) }
            self.primary = primary
        }
        (pingSent, pongReceived) = (Int64(fields[4]) ?? 0, Int64(fields[5]) ?? 0)
        configEpoch = try number(fields[6], "config-epoch")
        isConnected = fields[7] == "connected"
        try readAddress(fields[1], busUsesTLS: busUsesTLS)
        for field in fields[8...] { try readSlots(field) }
    }

    /// Parses `ip:port[@busport]`, a host name that may be empty, and `key=value` pairs, separated by commas.
    private mutating func readAddress(_ text: Substring, busUsesTLS: Bool) throws(Failure) {
        let parts = text.split(separator: ",", omittingEmptySubsequences: false)
        let halves = parts[0].split(separator: "@", maxSplits: 1, omittingEmptySubsequences: false)
        let place = halves[0]
        guard let colon = place.lastIndex(of: ":"), let shown = UInt16(place[colon...].dropFirst()),
            let busPort = halves.count == 2 ? UInt16(halves[1]) : ClusterConfiguration.defaultBusPort(for: shown),
            AnnouncedText.isAddress(String(place[..<colon]))
        else { throw Failure(.invalidAddress(String(text))) }
        ip = String(place[..<colon])
        self.busPort = busPort
        if busUsesTLS { tlsPort = shown } else { port = shown }
        if parts.count > 1 { announcement.hostname = name(parts[1]) }
        for attribute in parts.dropFirst(2) { try readAttribute(attribute, shownPort: shown) }
    }

    private mutating func readAttribute(_ text: Substring, shownPort: UInt16) throws(Failure) {
        guard let equals = text.firstIndex(of: "=") else { throw Failure(.invalidAttribute(String(text))) }
        let value = text[text.index(after: equals)...]
        switch text[..<equals] {
        case "availability-zone": announcement.availabilityZone = name(value)
        case "client-tls-port": announcement.clientTLSPort = try number(value, "client-tls-port")
        case "client-tcp-port": announcement.clientPort = try number(value, "client-tcp-port")
        case "client-ipv6": announcement.clientIPv6 = name(value)
        case "client-ipv4": announcement.clientIPv4 = name(value)
        // This attribute has one of the two ports for clients, so the port before the @ is the other one.
        case "tls-port": (port, tlsPort) = (shownPort, try number(value, "tls-port"))
        case "tcp-port": (port, tlsPort) = (try number(value, "tcp-port"), shownPort)
        case "nodename": announcement.nodename = name(value)
        case "shard-id":
            guard let name = NodeID(value) else { throw Failure(.invalidAttribute(String(text))) }
            shard = ShardID(name)
        default: throw Failure(.unknownAttribute(String(text)))
        }
    }

    /// Drops a name that could not be written again. Its node announces it anew.
    private func name(_ value: Substring) -> String {
        value.utf8.allSatisfy(AnnouncedText.isAllowedInLine) ? String(value) : ""
    }

    /// Parses `slot`, `first-last`, `[slot->-target]` or `[slot-<-source]`.
    private mutating func readSlots(_ text: Substring) throws(Failure) {
        if text.hasPrefix("["), text.hasSuffix("]") { return try readOpenSlot(text) }
        let bounds = text.split(separator: "-", omittingEmptySubsequences: false).map { Int($0) }
        guard bounds.count <= 2, let first = bounds[0], let last = bounds[bounds.count - 1],
            first >= 0, first <= last, last < slotCount
        else { throw Failure(.invalidSlots(String(text))) }
        for slot in first...last { slots.insert(slot) }
    }

    private mutating func readOpenSlot(_ text: Substring) throws(Failure) {
        let inner = text.dropFirst().dropLast()
        guard let dash = inner.firstIndex(of: "-"), let slot = Int(inner[..<dash]), (0..<slotCount).contains(slot),
            let peer = NodeID(inner[dash...].dropFirst(3))
        else { throw Failure(.invalidSlots(String(text))) }
        let openSlot = NodesConfiguration.OpenSlot(slot: slot, peer: peer)
        switch inner[dash...].prefix(3) {
        case "->-": migrating.append(openSlot)
        case "-<-": importing.append(openSlot)
        default: throw Failure(.invalidSlots(String(text)))
        }
    }
}
