// Explains the findings about settings that all nodes should share: risky values, and a half-changed secret.

internal import ApusCluster
internal import ApusConfiguration

extension Survey {
    /// One finding for each risk, however many nodes have it.
    var riskFindings: [Finding] {
        let lines = nodes.flatMap { $0.clusterInfo.values }.filter { $0.key.hasPrefix(SettingRisk.fieldPrefix) }
        return Set(lines.map { [$0.key, $0.value] }).sorted { $0.lexicographicallyPrecedes($1) }.map { line in
            let (name, meant) = (line[0].dropFirst(SettingRisk.fieldPrefix.count), line[1].prefix { $0 != ";" })
            let (place, text) = (nodes.filter { $0.clusterInfo[line[0]] == line[1] }, line[1][meant.endIndex...])
            let remedy = "If you meant \(meant), run \(settingCall(String(name), meant)). Correct the files, too."
            return Finding(.riskySetting, "On \(place.names), \(text.dropFirst())", remedy: remedy)
        }
    }

    func secretFindings(in cluster: RemoteCluster) -> [Finding] {
        let (reporters, members) = (nodes.filter { $0.reports(.differentSecret) }, nodes.filter(\.isUp))
        guard !reporters.isEmpty else { return [] }
        let text =
            "The cluster secret is changed on only some nodes, as seen by \(reporters.names). Changes of users and "
            + "settings do not reach the others. After 15 minutes or a restart, the two groups lose contact."
        let paths = members.map { (try? cluster.connection(to: $0).setting("cluster-secret-file")) ?? "" }
        let calls = zip(members, paths).map { node, path in
            let name = path.isEmpty ? "cluster-secret" : "cluster-secret-file"
            let value: any CustomStringConvertible = path.isEmpty ? ShellVariable("SECRET") : path
            guard Set(paths).count > 1 else { return settingCall(name, value) }
            return node.address.clientCall("CONFIG", "SET", name, value)
        }
        let remedy =
            "Give the files on all machines the new secret\(paths.contains("") ? ", and put it into $SECRET" : ""). "
            + "Then run \(Set(calls).sorted().joined(separator: ", "))."
        return [Finding(.differentSecret, text, remedy: remedy)]
    }
}
