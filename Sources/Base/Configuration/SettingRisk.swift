// Finds values that are valid, but are probably a mistake that costs data. The log and `apus cluster check` name them.

internal import ApusProtocol

package struct SettingRisk: Equatable, Sendable {
    /// The start of the name of a line in CLUSTER INFO, which goes on with the directive.
    package static let fieldPrefix = "cluster_risky_"

    /// The text has whole sentences in one line.
    package let directive: String, likelyValue: String, text: String

    package var infoLine: String { "\(Self.fieldPrefix)\(directive):\(likelyValue);\(text)\r\n" }
    package var warning: String { "\(text) Did you mean \(directive) \(likelyValue)?" }
}

extension Configuration {
    package var risks: [SettingRisk] {
        var risks: [SettingRisk] = []
        func add(_ name: String, meant: String, _ effect: String) {
            risks.append(SettingRisk(directive: name, likelyValue: meant, text: "\(name) \(effect)."))
        }
        // Other programs count a retention in days, and write months as `M` or `m`.
        let digits = archive.retention.prefix(while: \.isNumber)
        let (count, unit) = (Int(UInt32(digits) ?? 0), archive.retention[digits.endIndex...])
        if count > 0, unit == "M" || unit == "m" && count <= 36 && count != 30 {
            add("archive-retention", meant: "\(count * 31)d", "\(count)\(unit) keeps backups for \(count) minutes")
        } else if unit.isEmpty, count < 86_400, !count.isMultiple(of: 3600) {
            add("archive-retention", meant: "\(count)d", "\(count) keeps backups for \(count) seconds")
        }
        // A number of days or of seconds is rarely a multiple of 1000.
        if case let age = typeDefaults.seriesRetention, age < 1_000_000, !age.isMultiple(of: 1000) {
            add("ts-retention-policy", meant: "\(age)\(age < 1000 ? "d" : "s")", "keeps samples for \(age) ms")
        }
        if (1..<1 << 20).contains(maxMemory), maxMemoryPolicy != .noEviction {
            let meant = "\(maxMemory)\(maxMemory <= 128 ? "gb" : "mb")"
            add("maxmemory", meant: meant, "is \(maxMemory) bytes, so keys are evicted at once")
        }
        let timeouts = [clusterNodeTimeoutMilliseconds, replicaWriteQuorumMilliseconds, gateway.timeoutMilliseconds]
        for (name, time) in zip(["cluster-node", "replica-write-quorum", "gateway"], timeouts) where 1...60 ~= time {
            add("\(name)-timeout", meant: "\(time)s", "is \(time) ms, so a short delay counts as a failure")
        }
        if let (all, effect) = exposure(of: replacedProtection) {
            add("noeviction-databases", meant: "\(all)", "has several lines, and the last one \(effect)")
        }
        return risks
    }

    /// Returns the warnings for the log about a change by CONFIG SET.
    package func warnings(after old: Configuration) -> [String] {
        risks.filter { !old.risks.contains($0) }.map(\.warning)
            + (exposure(of: old.protectedDatabases).map { ["The new noeviction-databases \($0.effect)."] } ?? [])
    }

    /// Returns nil if all of these databases are still protected.
    private func exposure(of former: DatabaseRanges) -> (all: DatabaseRanges, effect: String)? {
        let all = DatabaseRanges(protectedDatabases.ranges + former.ranges)
        guard all != protectedDatabases else { return nil }
        return (all, "replaces \"\(former)\" by \"\(protectedDatabases)\", so the other databases can be evicted")
    }
}
