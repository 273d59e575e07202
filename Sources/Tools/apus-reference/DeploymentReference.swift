// Generates the recommended settings of the Helm chart and of Compose.

internal import ApusClusterTool

enum DeploymentReference {
    static let composePath = "deploy/compose.yaml"
    private static let notice = "# `swift run apus-reference` generates these settings from the list of `apus init`."
    private static let end = "    # The generated settings end here."

    static var chartSettings: String {
        let lines = RecommendedSetting.all.map {
            "- {name: \($0.name), value: \"\($0.value)\", condition: \($0.condition), isForNewClusters: \($0.isForNewClusters)}"
        }
        return ([notice] + lines).joined(separator: "\n") + "\n"
    }

    /// Returns the file with new lines between its two marks. Its cluster has three shards, one replica each, and no TLS.
    static func compose() throws -> String {
        let lines = RecommendedSetting.all.filter { [.always, .severalShards].contains($0.condition) }
            .map { "    - --\($0.name)\n    - \"\($0.value)\"\n" }
        return try replacing(between: notice, and: end, in: composePath, with: "\n" + lines.joined())
    }
}
