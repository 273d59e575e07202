// Translates the configuration for the cluster's state machine.

internal import ApusCluster
package import ApusConfiguration
internal import ApusProtocol
internal import ApusSystem

extension ClusterConfiguration {
    package init(_ configuration: borrowing Configuration) {
        self.init(port: UInt16(clamping: configuration.port))
        serverVersion = Product.version
        tlsPort = UInt16(clamping: configuration.tls.port)
        usesTLS = configuration.tls.encryptsCluster
        busPort = UInt16(clamping: configuration.clusterPort)
        announcedIP = configuration.clusterAnnounceIP
        announcedPort = UInt16(clamping: configuration.clusterAnnouncePort)
        announcedBusPort = UInt16(clamping: configuration.clusterAnnounceBusPort)
        announcedTLSPort = UInt16(clamping: configuration.clusterAnnounceTLSPort)
        // As redis.conf documents it, `cluster-announce-port` alone means the TLS port in a cluster with TLS.
        if usesTLS, announcedTLSPort == 0 { (announcedTLSPort, announcedPort) = (announcedPort, 0) }
        announcement.hostname = configuration.clusterAnnounceHostname
        announcement.nodename = configuration.clusterAnnounceNodename
        announcement.clientIPv4 = configuration.clusterAnnounceClientIPv4
        announcement.clientIPv6 = configuration.clusterAnnounceClientIPv6
        announcement.clientPort = UInt16(clamping: configuration.clusterAnnounceClientPort)
        announcement.clientTLSPort = UInt16(clamping: configuration.clusterAnnounceClientTLSPort)
        announcement.availabilityZone = configuration.availabilityZone
        seeds = configuration.clusterSeeds
        isBusAuthenticated = configuration.isBusAuthenticated
        hasGatewayDatabases = configuration.databaseCounts.usable >= DatabaseCounts.ofGateway
        (autopilot.isOn, autopilot.nodeCount) = (configuration.autopilot.isOn, configuration.autopilot.nodeCount)
        autopilot.waitsForRecovery = !configuration.recovery.isEmpty
        autopilot.replicaCount = configuration.autopilot.replicaCount
        autopilot.replacementDelay = .seconds(configuration.autopilot.replacementSeconds)
        autopilot.balancingDelay = .seconds(configuration.autopilot.balancingSeconds)
        autopilot.replacesSickPrimaries = configuration.autopilot.replacesSickPrimaries
        allowsCrossSlot = configuration.singleShard.allowsCrossSlot
        cacheDatabases = configuration.cacheDatabases.mask
        sentinelName = configuration.singleShard.sentinelName
        let interval = configuration.clusterPingIntervalMilliseconds
        pingInterval = interval > 0 ? .milliseconds(interval) : nil
        allowsShardPubSubWhenDown = configuration.clusterAllowsShardPubSubWhenDown
        nodeTimeout = .milliseconds(configuration.clusterNodeTimeoutMilliseconds)
        blacklistTime = .seconds(configuration.clusterBlacklistSeconds)
        hasNoFailover = configuration.clusterReplicaNoFailover
        replicaWriteQuorum = configuration.replicaWriteQuorum
        replicaPingPeriod = .seconds(configuration.replicaPingSeconds)
        replicaValidityFactor = configuration.clusterReplicaValidityFactor
        manualFailoverTimeout = .milliseconds(configuration.clusterManualFailoverTimeoutMilliseconds)
        allowsReplicaMigration = configuration.clusterAllowsReplicaMigration
        migrationBarrier = configuration.clusterMigrationBarrier
        allNodesVote = configuration.clusterVoters == .all
        needsLease = configuration.clusterPrimaryLease
        heartbeatBytesPerSecond = configuration.clusterHeartbeatBandwidth
        requiresFullCoverage = configuration.clusterRequiresFullCoverage
        allowsReadsWhenDown = configuration.clusterAllowsReadsWhenDown
        preferredEndpoint =
            switch configuration.clusterPreferredEndpointType {
            case .ip: .ip
            case .hostname: .hostname
            case .unknownEndpoint: .unknown
            }
    }
}
