// The problems that a node knows about itself, for `apus_finding` and for `cluster_findings` in CLUSTER INFO.

internal import ApusArchiveRules
internal import ApusCluster
internal import ApusConfiguration
internal import ApusCoordination
internal import ApusEngine
internal import ApusProtocol
internal import ApusServer
internal import ApusStorage
internal import ApusSystem
internal import ApusTransactions
internal import Synchronization

extension NodeReading {
    var findings: [FindingKind] {
        let conditions = core.conditions.current
        func isPaused(for reason: PauseReason) -> Bool { conditions.pauses[reason].map { now < $0.end } ?? false }
        // Clients write neither to a replica nor to a spare.
        let takesWrites = link == nil && conditions.slotMap?.hasSlots != false
        let refusal = takesWrites ? conditions.writeRefusal : nil
        let hasFailedSave = saving.hasFailed || appendOnly.hasRewriteFailed || appendOnly.writeError != nil
        let isForgotten = conditions.slotMap?.isForgotten == true
        let fitness = cluster?.fitness ?? []
        // A standby is as full as its source makes it.
        let mayFill = takesWrites && !conditions.standby.isOn
        let limited = mayFill && !configuration.databaseLimits.isEmpty ? databaseMemory : []
        let (symptoms, clientCount) = (node.symptoms.current, node.connectedClientCount)
        let claims: [(FindingKind, Bool)] = [
            (.failingDisk, refusal?.isAboutDisk == true),
            (.failedSave, hasFailedSave && refusal?.isAboutDisk != true),
            (.slowDisk, isPaused(for: .slowDisk) || symptoms.slowParts.contains(.disk)),
            (.slowReplicas, symptoms.slowParts.contains(.quorum)),
            (.slowRequests, !symptoms.slowParts.isSubset(of: [.disk, .quorum])),
            (.slowReader, symptoms.hasSlowReader),
            (.largeKey, !symptoms.largeKeys.isEmpty),
            (.sickDisk, fitness.contains(.diskStalls) || node.failingDiskParts.contains { $0 != .appendOnlyFile }),
            (.stallingProcess, fitness.contains(.processStalls)),
            (.outOfMemory, takesWrites && isOutOfMemory),
            (.nearlyFull, mayFill && isNearlyFull && !isOutOfMemory),
            (.fullDatabase, limited.contains(where: \.isFull)),
            (.nearlyFullDatabase, limited.contains { $0.isNearlyFull && !$0.isFull }),
            (.tooFewReplicas, refusal == .tooFewReplicas),
            (.loading, link == nil && conditions.isLoading),
            (.slowScript, conditions.hasSlowScript),
            (.paused, (isPaused(for: .client) || isPaused(for: .gateway)) || isPaused(for: .shutdown)),
            (.tooManyClients, clientCount >= configuration.maxClients),
            (.manyClients, hasManyClients(clientCount)),
            (.staleReplica, conditions.isStale),
            (.divergedReplica, link?.hasDiverged == true),
            (.unlinkedReplica, link?.isUp == false),
            (.forgottenNode, isForgotten),
            (.clusterDown, isClusterUp == false && !isForgotten),
            (.undecidedHandOver, cluster?.outlook.awaitsHandOver == true),
            (.stuckTransaction, transactions.hasStuckKeys && !isForgotten),
            (.noReplica, cluster?.outlook.lacksReplica == true),
            (.noElectableReplica, cluster?.outlook.lacksCandidate == true),
            (.tooFewVoters, cluster?.outlook.lacksVoters == true),
            (.openBus, isBusOpenToClients),
            (.failingArchive, archive?.health == .failing),
            (.archiveGap, archive?.hasNewGap == true),
            (
                conditions.standby.role == .superseded ? .superseded : .failingStandby,
                takesWrites && standby?.failure != nil
            ),
            (.commentAsSecret, configuration.clusterSecretFileContent.mistakenComment != nil),
            (.differentSecret, cluster?.membersWithOtherSecretCount ?? 0 > 0),
            (.riskySetting, !configuration.risks.isEmpty),
            (.unfinishedRecovery, takesWrites && !configuration.recovery.isEmpty),
            // A standby copies its source again, or reports why it cannot.
            (.lostData, !conditions.standby.isOn && hasLostData(conditions.slotMap)),
            (.lostWrites, cluster?.startOfPossibleLoss != nil),
            (.dataSetAside, node.storage.foldersAside.withLock { !$0.isEmpty }),
            (.loweredQuorum, takesWrites && configuration.replicaWriteQuorum < configuration.configuredWriteQuorum),
            (.contendedKeys, core.isClusterEnabled && !core.transactions.contendedKeys(at: now).isEmpty),
            (.misplacedKeys, node.placement.hasMisplacedKeys),
            (.outdatedPlacement, conditions.slotMap?.placementRule.map(contradictsDirective) == true),
        ]
        return claims.filter(\.1).map(\.0)
    }

    /// The lines that the node adds to CLUSTER INFO.
    package var clusterInfoText: String {
        let (kinds, port) = (findings.map(\.rawValue), configuration.http.port)
        let single = DatabaseRanges(core.conditions.current.slotMap?.placement.databases ?? [])
        let databases = [
            ("single_shard", single), ("noeviction", configuration.protectedDatabases),
            ("cache", DatabaseRanges(core.conditions.current.caches)),
        ]
        let lines = databases.filter { !$0.1.isEmpty }.map { "cluster_\($0)_databases:\($1)\r\n" }
        let loss = cluster?.startOfPossibleLoss.map { "cluster_writes_lost_after:\($0.milliseconds)\r\n" } ?? ""
        return "cluster_findings:\(kinds.isEmpty ? "none" : kinds.joined(separator: ","))\r\n"
            + (port == 0 ? "" : "cluster_console_port:\(port)\r\n") + lines.joined()
            + (node.hasSharedConfigurationFile ? "cluster_shared_config_file:1\r\n" : "")
            + loss + configuration.risks.map(\.infoLine).joined()
    }

    /// An idle connection with TLS takes so much memory that a leak can fill `maxmemory` before `maxclients`.
    private func hasManyClients(_ count: Int) -> Bool {
        let (limit, memory) = (configuration.maxClients, Int(clamping: configuration.maxMemory))
        return count < limit
            && (count >= limit - limit / 5 || count >= 1000 && memory > 0 && core.memory.clientBytes > memory / 4)
    }

    /// Whether the certificate of any client can bypass the passwords, on a link that names another user.
    private var isBusOpenToClients: Bool {
        guard core.isClusterEnabled, configuration.tls.encryptsCluster, configuration.tls.memberNames.isEmpty,
            configuration.clusterSecret.isEmpty, configuration.clusterSecretFile.isEmpty
        else { return false }
        return node.users.withLock { $0.all.contains { !$0.isOpen } }
    }

    /// Without an authenticated bus, only the node that has noticed a loss knows of it.
    private func hasLostData(_ map: SlotMap?) -> Bool {
        guard let map else { return false }
        return node.sharedState.dataLosses.withLock { $0 }.contains { loss in
            configuration.isBusAuthenticated
                ? map.isPrimary && loss.slots.contains(where: map.isMine) : loss.node == map.ownID
        }
    }

    /// A file without the directive contradicts no rule.
    private func contradictsDirective(_ rule: PlacementRule) -> Bool {
        let wanted = node.configuration.withLock { $0.singleShardDatabases }
        return !wanted.isEmpty && wanted.mask != rule.placement.databases
    }

    private var isOutOfMemory: Bool {
        let limit = Int(clamping: configuration.maxMemory)
        guard FindingKind.isMemoryFull(roomBytes: core.memory.roomAfterCooling, limitBytes: limit) else { return false }
        let policy = configuration.maxMemoryPolicy
        let evictsAnyKey = policy.rawValue.hasPrefix("allkeys")
        return policy == .noEviction || standby != nil
            || partitions.databases.allSatisfy {
                configuration.protectedDatabases.contains($0) || (evictsAnyKey ? $1.keyCount : $1.volatileCount) == 0
            }
    }
}
