// Plans the deletion of all keys that match a pattern.

internal import ApusCluster
internal import ApusConfiguration
internal import ApusProtocol

extension RemoteCluster {
    /// Counts the matching keys. The change looks for them again, so it keeps no list of names.
    ///
    /// - Parameter reporter: gets the progress of counting.
    package func deleting(matching pattern: String, in database: Int, _ reporter: any Reporter) throws -> Change {
        guard !pattern.isEmpty else { throw AdminError("The pattern is empty. The pattern for all keys is `*`.") }
        var access = access
        access.acceptsSingleServer = true
        let cluster = RemoteCluster(entry: entry, access)
        try cluster.connection(to: entry).select(database)
        let survey = try cluster.survey()
        guard ClusterStatus.Standby(survey.owners) == nil else {
            throw AdminError("This is a standby. Delete the keys on its source.")
        }
        let slots = survey.slots(ofDatabase: database)
        for owner in survey.owners where owner.line.slots.overlaps(slots) { _ = try cluster.connection(to: owner) }

        let counter = ProgressCounter(title: "Counting", total: nil, unit: "keys", reporter)
        let found = try KeySweep(
            cluster: cluster,
            pattern: pattern,
            database: database,
            deletes: false,
            progress: counter
        ).run()
        let scope = "with the pattern \(quoted(Array(pattern.utf8)).text) in database \(database)"
        guard found.count > 0 else {
            // An empty plan needs no consent, so it must not delete a key that appears later.
            var change = Change(plan: []) { _ in }
            change.remarks = ["There is no key \(scope)."]
            return change
        }
        var change = Change(plan: ["Delete \(counted(found.count, "key")) \(scope)."]) { reporter in
            reporter.expect(.unfinished("Some matching keys may be left. Run the same command again to delete them."))
            let progress = ProgressCounter(title: "Deleting", total: found.count, unit: "keys", reporter)
            try KeySweep(cluster: cluster, pattern: pattern, database: database, deletes: true, progress: progress)
                .run()
            reporter.note("Deleted \(counted(progress.count, "key")).")
        }
        let names: [String] = found.examples.map { quoted(Array($0.prefix(60))).text + ($0.count > 60 ? "…" : "") }
        change.remarks = [
            "Examples: \(names.joined(separator: ", ")).",
            "This cannot be undone. Matching keys that clients create meanwhile may be deleted, too.",
        ]
        return change
    }
}
