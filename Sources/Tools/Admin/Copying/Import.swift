// Plans and starts the copy of a running server or cluster.

internal import ApusCluster
internal import ApusLink

extension RemoteCluster {
    /// Plans an import. It runs until the process ends, or with `untilIdle` until clients can switch.
    package func importing(
        from address: NodeAddress,
        _ sourceAccess: Access,
        _ options: CopyOptions,
        untilIdle: Bool,
        copiesUsers: Bool = false,
        _ reporter: any Reporter
    ) throws -> Change {
        var target = try CopyTarget(self, options)
        let source = try ImportSource(address, sourceAccess, into: target.survey, options)
        try target.require(databases: source.databases)
        try target.rights.requireOnAll(options.flushes ? [] : [["SCAN", 0]])
        _ = try source.offsets()
        let users = copiesUsers ? try ImportedUsers(source.userLists(), into: target) : nil
        let missingRight = try source.missingRight()
        if let missingRight, target.deletesKeys || options.allowsEvictions {
            throw AdminError("\(missingRight) Nothing was changed.", cause: .access)
        }
        // This reads all data once more, which is worth it only if a failure later would do harm, or is likely.
        let reading = ProgressCounter(title: "Checking the source", total: nil, unit: "bytes", reporter)
        let inventory =
            try target.isAtRisk || !options.databases.isWhole || source.mayHaveModules()
            ? SourceInventory(of: source.shards, for: target, reading) : nil
        let sizes =
            try inventory.map {
                let indexBytes = target.indexBytes(of: $0, sourceByteCount: source.dataByteCount)
                return try target.require($0, indexBytes: source.isCopiedWhole ? indexBytes : nil)
            }
            ?? "The data take \(byteText(source.dataByteCount)) in the source."
        let servers =
            source.shards.count == 1
            ? "\(source.shards[0].address)" : "the \(counted(source.shards.count, "shard")) of \(address)"
        let steps =
            try target.plan(for: inventory?.definitions ?? Definitions()) + [
                "Copy \(counted(source.keyCount, "key")) from \(servers) (\(source.product)).",
                "Follow the changes of the source.",
            ] + (target.verifies ? ["Compare all keys with the source when it gets no more writes."] : [])
            + (target.verifies || !target.verifiesOtherDatabases ? [] : ["Compare no keys, because some are evicted."])
        var change = Change(plan: (users?.plan ?? []) + target.plan + steps) { [self, target] reporter in
            try users?.create(in: self)
            var present: Set<Key> = []
            if !target.flushes { try forEachBatchOfKeys(in: options.databases) { present.formUnion($0) } }
            // No key is deleted before each server has agreed to send its snapshot.
            let streams = try concurrently(source.shards) {
                try SnapshotStream(Connection(to: $0.address, sourceAccess), for: .following)
            }.map { try $0.get() }
            let watch = try target.prepare(for: inventory, reporter)
            let tally = ProgressCounter(title: "Copying", total: source.keyCount, unit: "keys", reporter)
            let creation = IndexCreation(target)
            let followers = source.shards.map { shard in
                ImportReplica(shard, into: target, present: present.filter(shard.holds), tally, creation)
            }
            defer { for follower in followers { follower.stop() } }
            reporter.expect(ImportWatch.unfinished)
            for (follower, stream) in zip(followers, streams) { try follower.start(with: stream) }
            var supervision = ImportWatch(
                followers: followers,
                source: source,
                target: target,
                present: present,
                mayCopyAgain: missingRight == nil,
                copiesUsers: copiesUsers,
                reporter: reporter,
                targetWatch: watch,
                ruleKeys: inventory?.rules.keys ?? []
            )
            try supervision.run(untilIdle: untilIdle)
        }
        change.remarks = [sizes, missingRight].compactMap { $0 } + target.remarks
        change.remarks += options.databases.remarks(filled: source.databases)
        change.remarks +=
            try (inventory?.remarks(under: target.survey.placement) ?? [])
            + source.differences(from: target, omitsUsers: copiesUsers)
        change.remarks += users?.remarks ?? []
        return change
    }

    /// Lists the keys of the target databases. A key whose slot moves meanwhile may be missing.
    func forEachBatchOfKeys(in databases: DatabaseMap, _ body: ([Key]) throws -> Void) throws {
        for owner in try steadySurvey().owners {
            let connection = try Connection(to: owner.address, access)
            for database in try connection.info("keyspace").keyCounts.keys where databases.source(of: database) != nil {
                try connection.select(database)
                var cursor = "0"
                repeat {
                    let reply = try connection.call("SCAN", cursor, "COUNT", 1000)
                    try body(reply[1].elements.map { Key(database: database, name: $0.bytes ?? []) })
                    cursor = reply[0].text
                } while cursor != "0"
            }
        }
    }
}
