// Plans the changes of the roles. The nodes carry them out, so the tool only begins them and waits.

package import ApusArchive
internal import ApusLink

extension Region {
    package func switching(to standby: Region) throws -> Change {
        let (own, other) = (try order("DESCRIBE"), try standby.order("DESCRIBE"))
        if own["role"] == "following", other.leads, own["source-id"] == other["archive-id"] {
            var change = Change(plan: []) { _ in }
            change.remarks = ["\(standby.name) takes the writes, and \(name) follows it."]
            return change
        }
        let hasBegun = own.hasYielded && own["successor"] == other["identity"]
        if !hasBegun { try requirePair(own, standby, other) }
        let steps = [
            "Wait until the standby \(standby.name) has caught up.", "End the writes on \(name).",
            "Let \(standby.name) apply the last changes, and take writes.", "Let \(name) follow it.",
        ]
        return Change(plan: Array(steps.dropFirst(hasBegun ? 2 : 0))) { [self] reporter in
            reporter.expect(.unfinished("No write is lost. Run the same command again to complete the switch."))
            if !hasBegun {
                try standby.wait(reporter) { _ in
                    let (now, state) = (try order("HURRY").number("log-time"), try standby.order("HURRY"))
                    return state["role"] == "following"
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
                guard state.leads || state["identity"] == other["identity"] else { throw lostSuccessor }
                return state.leads
            }
            reporter.note("\(standby.name) takes writes. Send the clients there.")
            try wait(reporter) { $0["standby_role"] == "following" }
        }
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
                throw AdminError("The archive of \(region.name) does not work. \(info["archive_error"])")
            }
        }
        guard other["source-id"] == own["archive-id"] else {
            throw AdminError("\(standby.name) follows \(other["source"]), which is not the archive of \(name).")
        }
    }

    package func promoting(to time: ArchiveTime, detaches: Bool, isForced: Bool) throws -> Change {
        let info = try freshInfo()
        let (source, isStandby) = (info["standby_source"], info["standby_role"] != "none")
        if !isStandby, try order("DESCRIBE")["role"] == "absent" { throw AdminError("\(name) is no standby.") }
        let end = if case .latest = time { "" } else { " up to \(time)" }
        let steps =
            ["Apply the changes in \(source)\(end).", "Let \(name) take writes."]
            + (detaches ? [] : ["Tell the former source to stop writing."])
        var change = Change(plan: isStandby ? steps : []) { [self] reporter in
            let state = try order(
                "PROMOTE",
                time.wallTime ?? .max,
                time.logicalTime ?? .max,
                "\(detaches)",
                "\(isForced)"
            )
            guard !state["cursor"].isEmpty else { return reporter.note("\(name) takes writes.") }
            reporter.note(
                "\(name) takes writes. It has all changes of its source up to \(WallTime(state.number("time")))."
            )
            reporter.note(
                "If the source uploads later ones, this shows them: apus archive follow \(state["source"]) --from \(state["cursor"]) --to latest"
            )
            guard !state["fence-error"].isEmpty else { return }
            reporter.note(
                "Warning: the former source cannot be told yet, so keep clients away from it. The nodes go on trying. \(state["fence-error"])"
            )
        }
        if isStandby {
            change.remarks = [
                "Writes that the source has not uploaded are lost. While it runs, `apus cluster switch` loses none."
            ]
        }
        return change
    }

    /// - Parameter url: nil for the present source, or for the successor.
    package func becomingStandby(of url: String?, isForced: Bool) throws -> Change {
        let (info, keyCount) = (try freshInfo(), try cluster.survey().keyCount)
        let (source, role) = (url ?? info["standby_source"], info["standby_role"])
        guard !source.isEmpty else { throw AdminError("Name the archive of the source with --of.") }
        guard role != "none" && role != "yielding" || keyCount == 0 || isForced else {
            throw AdminError("\(name) is a source, and has \(counted(keyCount, "key")). Pass --force to discard them.")
        }
        let hasBegun = role == "copying" && source == info["standby_source"] && info["standby_status"] == "ok"
        let steps = [
            "Discard the \(counted(keyCount, "key")) of \(name).", "Copy the data of \(source), and follow it.",
        ]
        var change = Change(plan: Array(steps.dropFirst(hasBegun ? 1 : 0))) { [self] reporter in
            if !hasBegun { try order("COPY", source) }
            try wait(reporter) { $0["standby_role"] == "following" }
        }
        if role == "superseded" {
            change.remarks = [
                "\(info["standby_error"]) Save that output first, because it will then also have the copy."
            ]
        }
        return change
    }
}
