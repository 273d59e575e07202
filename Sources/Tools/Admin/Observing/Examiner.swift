// Makes the one list of findings that `check`, `status`, `top` and the console show.

internal import ApusCluster
internal import ApusSystem
internal import Synchronization

package struct Examination: Sendable {
    package let survey: Survey
    /// Nil if the cluster has no autopilot.
    package let autopilot: AutopilotReport?
    /// Errors are first.
    package let findings: [Finding]
    /// The owners of slots that refuse writes.
    let refusing: Set<NodeID>
}

/// Thread: one task at a time.
package final class Examiner: Sendable {
    package let cluster: RemoteCluster
    /// The findings that cost the nodes much time, and the monotonic milliseconds until which they are reused.
    private let costly = Mutex<(findings: [Finding], end: Int64)>(([], .min))

    package init(_ cluster: RemoteCluster) { self.cluster = cluster }

    /// Returns the present findings. It can be called each second, and omits what the user may not examine.
    package func glance() throws -> Examination {
        let (survey, now) = (try cluster.survey(), Clock.coarseMonotonicMilliseconds())
        if costly.withLock({ $0.end <= now }) {
            let findings = costlyFindings(survey).filter { $0.kind != .unchecked }
            costly.withLock { $0 = (findings, now + (findings.isEmpty ? 30_000 : 5000)) }
        }
        return examination(survey, adding: costly.withLock { $0.findings })
    }

    /// Returns all findings, after news has had a moment to reach all nodes.
    package func check() throws -> Examination {
        var survey = try cluster.survey()
        _ = try poll(forSeconds: 3) {
            let awaitsCopy = survey.owners.contains { owner in
                owner.clusterInfo["cluster_shard_copies"] == "1"
                    && survey.replicas(of: owner.id).contains(where: \.isLinked)
            }
            guard !survey.dissenters.isEmpty || !survey.strangers.isEmpty || awaitsCopy else { return true }
            survey = try cluster.survey()
            return false
        }
        return examination(survey, adding: costlyFindings(survey))
    }

    private func costlyFindings(_ survey: Survey) -> [Finding] {
        StrandedKeyCheck(cluster, survey).findings + DifferenceCheck(cluster, survey).findings
    }

    private func examination(_ survey: Survey, adding further: [Finding]) -> Examination {
        let autopilot = AutopilotReport(cluster, survey)
        let nodes = survey.nodes.map { NodeCheck($0, cluster, survey) }
        let invocation = cluster.access.invocation ?? Invocation(node: survey.witnesses.first?.address ?? cluster.entry)
        let layout = LayoutCheck(
            survey,
            autopilot,
            lacksWriteQuorum: nodes.contains(where: \.lacksWriteQuorum),
            hasUncoveredKeys: StrandedKeyCheck(cluster, survey).findsUncoveredKeys
        )
        let settings = survey.secretFindings(in: cluster) + survey.riskFindings
        let findings = (settings + nodes.flatMap(\.findings) + layout.findings + further).map {
            Finding($0.kind, $0.text, remedy: invocation.completing($0.remedy))
        }
        return Examination(
            survey: survey,
            autopilot: autopilot,
            findings: findings.filter(\.isError) + findings.filter { !$0.isError },
            refusing: Set(nodes.filter(\.refusesWrites).map(\.node.id))
        )
    }
}
