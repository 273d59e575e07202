// Plans the changes of the roles. The nodes carry them out, so the tool only begins them and waits.

internal import ApusLink
internal import ApusProtocol
internal import Glibc

extension Region {
    package func switching(to standby: Region, isForced: Bool) throws -> Change {
        let (own, other) = (try order("DESCRIBE"), try standby.order("DESCRIBE"))
        if own["role"] == "following", other.leads, own["source-id"] == other["archive-id"] {
            var change = Change(plan: []) { _ in }
            change.remarks = ["\(standby.name) takes the writes, and \(name) follows it."]
            return change
        }
        let hasBegun = own.hasYielded && own["successor"] == other["identity"]
        var remarks: [String] = []
        if !hasBegun {
            try requirePair(own, standby, other)
            let costs = RoleCosts(of: try standby.side(describedAs: other), after: try side(describedAs: own))
            remarks = try costs.accepted(isForced: isForced)
        }
        let steps = [
            "Wait until the standby \(standby.name) has caught up.", "End the writes on \(name).",
            "Let \(standby.name) apply the last changes, and take writes.", "Let \(name) follow it.",
        ]
        var change = Change(plan: Array(steps.dropFirst(hasBegun ? 2 : 0))) { [self] reporter in
            reporter.expect(.unfinished("No write is lost. Run the same command again to complete the switch."))
            if !hasBegun {
                try standby.wait(reporter) { _ in
                    let (now, state) = (try order("HURRY").number("log-time"), try standby.order("HURRY"))
                    return state["role"] == "following" && state["has-archived-copy"] != "false"
                        && now - state.number("cursor-time") < 1500 + 2 * state.number("interval")
                }
                try order("YIELD", other["archive-url"], other["archive-id"], other["identity"])
                reporter.note("\(name) refuses writes.")
            }
            try wait(reporter) { info in
                guard info["standby_role"] != "none" else {
                    throw AdminError("A failover in \(name) has taken the first step back.")
                }
                let state = try standby.order("HURRY")
                // A standby that has lost all its data has no role, like a side that has always led.
                guard state["role"] == "leading" || state["identity"] == other["identity"] else { throw lostSuccessor }
                return state["role"] == "leading"
            }
            reporter.expect(.unfinished("No write is lost. \(name) follows by itself, or its error names the remedy."))
            reporter.note("\(standby.name) takes writes. Send the clients there.")
            try wait(reporter) { $0["standby_role"] == "following" }
        }
        change.remarks = remarks
        return change
    }

    private var lostSuccessor: AdminError {
        AdminError(
            "\(name) has yielded to another standby, or to one that has lost its state since. Unless that one takes writes, take the yield back with `apus cluster promote --force`."
        )
    }

    private func requirePair(_ own: State, _ standby: Region, _ other: State) throws {
        guard !own.hasYielded else { throw lostSuccessor }
        guard own.leads else {
            throw AdminError(
                "\(name) takes no writes: it is \(own["role"]). Name the source first, and then its standby."
            )
        }
        guard other["role"] == "following" else {
            throw AdminError("\(standby.name) is \(other.leads ? "no standby" : "still \(other["role"])").")
        }
        guard !other["archive-url"].isEmpty else {
            throw AdminError("\(standby.name) needs an archive-url of its own, which the other side will follow.")
        }
        for (region, state) in [(self, own), (standby, other)] {
            let info = try region.info()
            guard info["archive_status"] != "err", !state["archive-id"].isEmpty else {
                let cause = info["archive_error"].pieces(around: "`apus cluster recover`")
                    .joined(separator: toolCall("recover", "--node", region.cluster.entry))
                throw AdminError("The archive of \(region.name) does not work. \(cause)")
            }
        }
        guard other["source-id"] == own["archive-id"] else {
            throw AdminError("\(standby.name) follows \(other["source"]), which is not the archive of \(name).")
        }
    }

    /// - Parameter url: nil for the present source, or for the successor.
    package func becomingStandby(of url: String?, isForced: Bool) throws -> Change {
        let (info, keyCount) = (try freshInfo(), try cluster.survey().keyCount)
        let (source, role) = (url ?? info["standby_source"], info["standby_role"])
        guard !source.isEmpty else { throw AdminError("Name the archive of the source with --of.") }
        guard role != "none" && role != "yielding" || keyCount == 0 || isForced else {
            throw AdminError("\(name) is a source, and has \(counted(keyCount, "key")). Pass --force to discard them.")
        }
        guard try isForced || keyCount > 0 || order("DESCRIBE")["has-claim"] != "true" else {
            throw AdminError(
                "\(name) has no keys, but its archive says that it leads. `apus cluster recover` brings them back. Pass --force to follow the other side anyway."
            )
        }
        let hasBegun = role == "copying" && source == info["standby_source"] && info["standby_status"] == "ok"
        let steps = [
            "Discard the \(counted(keyCount, "key")) of \(name).", "Copy the data of \(source), and follow it.",
        ]
        var change = Change(plan: Array(steps.dropFirst(hasBegun ? 1 : 0))) { [self] reporter in
            if !hasBegun { try copy(from: source, reporter) }
            try wait(reporter) { $0["standby_role"] == "following" }
        }
        if role == "superseded", keyCount > 0 {
            let error = info["standby_error"]
            let advice = error.contains("`") ? " Save that output first, because it will then also have the copy." : ""
            change.remarks = [error + advice]
        }
        return change
    }

    /// A source that has just begun anew needs a moment for its first base.
    private func copy(from source: String, _ reporter: any Reporter) throws {
        var refusal: AdminError?
        let isDone = try poll(forSeconds: cluster.access.timeoutMilliseconds / 1000) {
            do {
                try order("COPY", source)
                return true
            } catch let error as AdminError where error.description.pieces(around: Self.noLaterTime).count > 1 {
                if exchange(&refusal, with: error) == nil { reporter.note("Waiting for a later time of the source.") }
                usleep(500_000)
                return false
            }
        }
        if !isDone, let refusal { throw refusal }
    }
}
