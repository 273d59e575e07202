// Makes the text of INFO for a whole cluster from the shares of its members, by the rules of `FieldMerge`.

package import ApusCluster
internal import ApusGateway
internal import ApusProtocol
package import ApusServer
internal import ApusSystem

package struct ClusterInfo {
    /// The text of INFO of one member.
    package struct Share {
        fileprivate let epoch: String
        /// The lines of each section, without its heading.
        fileprivate var sections: [String: [(name: String, value: String)]] = [:]
        fileprivate var values: [String: String] = [:]

        /// - Parameter epoch: see `MemberCounters.totals`.
        package init(_ text: [UInt8], epoch: String) {
            self.epoch = epoch
            var title = ""
            for line in text.split(whereSeparator: { $0 == 13 || $0 == 10 }) {
                if line.first == UInt8(ascii: "#") { title = String(latin1: line.dropFirst(2)) }
                guard let colon = line.firstIndex(of: UInt8(ascii: ":")) else { continue }
                let (name, value) = (String(latin1: line[..<colon]), String(latin1: line[colon...].dropFirst()))
                sections[title, default: []].append((name, value))
                values[name] = value
            }
        }
    }

    package typealias Member = (id: NodeID, isPrimary: Bool, share: Share?)

    private static let rules = Dictionary(
        uniqueKeysWithValues: MetricSection.all.map { section in
            (
                section.title,
                section.metrics.compactMap { metric in
                    metric.field.map { (name: "\($0)", merge: FieldMerge(of: metric, in: section)) }
                }
            )
        }
    )

    private let sections: [MetricSection]
    private let members: [Member]
    private let totals: MemberCounters.Values

    /// - Parameter members: the entry node comes first.
    package init(_ sections: [MetricSection], of members: [Member], _ counters: MemberCounters) {
        (self.sections, self.members) = (sections, members)
        let reports = members.map {
            ($0.id, $0.share.map { (epoch: $0.epoch, values: Self.counters(in: $0, sections)) })
        }
        totals = counters.totals(after: Dictionary(reports) { $1 })
    }

    /// - Parameter rewrite: may change the lines.
    package func text(rewrite: ([String]) -> [String]) -> [UInt8] {
        let parts = sections.map { ["# \($0.title)"] + lines(of: $0) } + missingSection
        return rewrite(parts.joined(separator: [""]) + [""]).joined(separator: "\r\n").unicodeScalars.map {
            UInt8(truncatingIfNeeded: $0.value)
        }
    }

    private var missingSection: [[String]] {
        let missing = members.filter { $0.share == nil }
        guard !missing.isEmpty else { return [] }
        let shardCount = missing.count(where: \.isPrimary)
        return [
            ["# Missing", "missing_nodes:\(missing.count)"]
                + (shardCount > 0 ? ["keyspace_missing_shards:\(shardCount)"] : [])
        ]
    }

    /// The key of a pair is the name of its line, a colon, and its own name.
    private static func counters(in share: Share, _ sections: [MetricSection]) -> MemberCounters.Values {
        var values: MemberCounters.Values = [:]
        for section in sections {
            for (name, merge) in rules[section.title] ?? [] {
                if merge == .total { values[name] = share.values[name].flatMap { Int64($0) } }
                for line in merge == .totals ? share.sections[section.title] ?? [] : [] {
                    for pair in pairs(in: line.value) { values["\(line.name):\(pair.name)"] = Int64(pair.value) }
                }
            }
        }
        return values
    }

    private static func pairs(in value: String) -> [(name: Substring, value: Substring)] {
        value.split(separator: ",").map { $0.split(separator: "=") }.filter { $0.count == 2 }.map { ($0[0], $0[1]) }
    }

    private func lines(of section: MetricSection) -> [String] {
        guard let scope = section.members else {
            return (members[0].share?.sections[section.title] ?? []).map { "\($0):\($1)" }
        }
        let shares = members.filter { scope == .all || $0.isPrimary }.compactMap(\.share)
        var all: [(name: String, value: String)] { shares.flatMap { $0.sections[section.title] ?? [] } }
        return (Self.rules[section.title] ?? []).flatMap { name, merge in
            switch merge {
            case .keyspace: KeyspaceSums(all.map { "\($0):\($1)" }).lines
            case .totals: totalLines(beginningWith: name)
            case .peaks: Self.peakLines(all.filter { $0.name.hasPrefix(name) })
            case .sums: Self.sumLines(all.filter { $0.name.hasPrefix(name) })
            // Clients need fields such as `used_memory` even while no primary answers.
            default:
                value(of: name, by: merge, in: shares.isEmpty ? members.prefix(1).compactMap(\.share) : shares).map {
                    ["\(name):\($0)"]
                } ?? []
            }
        }
    }

    private func value(of name: String, by merge: FieldMerge, in shares: [Share]) -> String? {
        let values = shares.compactMap { $0.values[name] }
        func sum(_ name: String) -> Double { shares.reduce(0) { $0 + Self.number($1.values[name] ?? "") } }
        guard !values.isEmpty else { return nil }
        switch merge {
        case .own: return members[0].share?.values[name]
        case .total: return totals[name]?.description
        case .limit where values.contains("0"): return "0"
        case .sum, .limit:
            let whole = values.compactMap { Int64($0) }
            guard whole.count == values.count else { return Self.decimal(sum(name)) }
            return "\(Int64(clamping: whole.reduce(Int128(0)) { $0 + Int128($1) }))"
        case .greatest: return values.max { Self.number($0) < Self.number($1) }
        case .least: return values.min { Self.number($0) < Self.number($1) }
        case .worst: return values.first { $0 == "err" } ?? values.first { $0 != "ok" } ?? "ok"
        case .size(let base):
            let count = value(of: base, by: base == "maxmemory" ? .limit : .sum, in: shares).flatMap { Int($0) }
            return Self.written { $0.append(readableByteCount: max(0, count ?? 0)) }
        case .ratio(let part, let whole): return Self.decimal(sum(part) / max(1, sum(whole)))
        case .percent(let part, let whole, let base):
            return Self.decimal(100 * sum(part) / max(1, sum(whole) - (base.map(sum) ?? 0))) + "%"
        case .omitted, .totals, .peaks, .sums, .keyspace: return nil
        }
    }

    private func totalLines(beginningWith prefix: String) -> [String] {
        Set(totals.keys.filter { $0.hasPrefix(prefix) }.map { $0.prefix { $0 != ":" } }).sorted().compactMap { name in
            if let count = totals["\(name):count"] { return "\(name):count=\(count)" }
            let counts = ["calls", "usec", "rejected_calls", "failed_calls"].map { totals["\(name):\($0)"] ?? 0 }
            // Only the nodes themselves have sent this command.
            guard counts[0] != 0 || counts[2] != 0 else { return nil }
            let mean = Self.decimal(counts[0] > 0 ? Double(counts[1]) / Double(counts[0]) : 0)
            return
                "\(name):calls=\(counts[0]),usec=\(counts[1]),usec_per_call=\(mean),rejected_calls=\(counts[2]),failed_calls=\(counts[3])"
        }
    }

    private static func peakLines(_ lines: [(name: String, value: String)]) -> [String] {
        Dictionary(grouping: lines, by: \.name).sorted { $0.key < $1.key }.map { name, lines in
            let peaks = Dictionary(lines.flatMap { pairs(in: $0.value) }) { number($0) < number($1) ? $1 : $0 }
            return "\(name):"
                + pairs(in: lines[0].value).map { "\($0.name)=\(peaks[$0.name] ?? $0.value)" }.joined(separator: ",")
        }
    }

    private static func sumLines(_ lines: [(name: String, value: String)]) -> [String] {
        let groups = Dictionary(grouping: lines, by: \.name).sorted { ($0.key.count, $0.key) < ($1.key.count, $1.key) }
        return groups.map { name, lines in
            let all = lines.flatMap { pairs(in: $0.value) }
            let merged = pairs(in: lines[0].value).map { pair in
                let numbers = all.filter { $0.name == pair.name }.map { Int128(Int64($0.value) ?? 0) }
                return "\(pair.name)=\(pair.name.hasSuffix("_per_shard") ? numbers.max() ?? 0 : numbers.reduce(0, +))"
            }
            return "\(name):" + merged.joined(separator: ",")
        }
    }

    private static func number(_ text: some StringProtocol) -> Double {
        Double(text).flatMap { abs($0) < 1e19 ? $0 : nil } ?? 0
    }

    private static func decimal(_ number: Double) -> String { written { $0.append(number, places: 2) } }

    private static func written(_ write: (ReplyBuffer) -> Void) -> String {
        let buffer = ReplyBuffer(capacity: 64)
        write(buffer)
        return withExtendedLifetime(buffer) { buffer.unsent.text }
    }
}

extension String {
    /// Makes a character of each byte, because the code of a script's error need not be UTF-8.
    fileprivate init(latin1 bytes: ArraySlice<UInt8>) {
        self =
            bytes.allSatisfy { $0 < 0x80 }
            ? String(decoding: bytes, as: UTF8.self) : String(String.UnicodeScalarView(bytes.map(Unicode.Scalar.init)))
    }
}
