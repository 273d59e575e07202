// Follows each batch of requests from its arrival to its replies, and logs the slow ones.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusGateway
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusSystem
internal import CApusSystem

extension Worker {
    @inline(__always)
    func noteArrival(on client: Client) {
        client.timer.noteRead(inTurnFrom: housekeeping.turnStartTicks)
        if requests.blindTicks > 0 { predateArrival(on: client) }
    }

    /// After a long turn, the kernel knows how long the requests have waited in their socket.
    @inline(never)
    private func predateArrival(on client: Client) {
        guard !client.isRemote, let age = Socket.millisecondsSinceInput(client.file) else { return }
        let (start, known) = (client.timer.arrival, apus_ticks().since(core.ticks.ticks(microseconds: age * 1000)))
        client.timer.arrival = min(start, max(known, start.since(requests.blindTicks)))
    }

    /// Called after each run of a client's requests, when its replies are sent or held.
    @inline(__always)
    func timeRun(of client: Client, isInterrupted: Bool) {
        guard !isInterrupted, !client.timer.isOpen, !client.timer.isBehind, client.held == nil, !client.isRemote else {
            return timeWait(of: client)
        }
        let count = client.timer.takeCount(ofTotal: client.commandCount)
        // A look at the keys of the batch needs no reference counting, and is enough for most.
        guard count > 0, !client.sendsChanges,
            executor.call.preparedKeys.count > 0 || client.isApplication(after: count)
        else { return }
        let (arrival, start, kind) = (client.timer.arrival, client.timer.partStart, requests.kind(of: client))
        if !requests.countQuick(count, of: kind, queueTicks: start.since(arrival), runTicks: apus_ticks().since(start))
        {
            endRequests(of: client, count: count)
        }
    }

    /// Called when a client may have begun or ended a wait.
    @inline(never)
    func timeWait(of client: Client) {
        guard !client.isClosed else { return }
        if let held = client.held {
            // When the disk has the changes, `mayReleaseAny` turns to the quorum.
            if !client.timer.isOpen || client.timer.part != .quorum {
                time(client, as: held.fileOffset > 0 ? .disk : .quorum)
            }
            return
        }
        switch client.suspension {
        case nil: endRequests(of: client)
        case .keys: time(client, as: nil)
        case .forwarded: time(client, as: client.waitsForData ? nil : .forwarding)
        case .parts, .longCommand, .stalled: time(client, as: client.waitsForConfirmation ? nil : .execution)
        case .postponed(.busy), .postponed(.lock): time(client, as: .locks)
        case .postponed(.disk): time(client, as: .disk)
        case .postponed(.conditions), .postponed(.pause):
            time(client, as: core.conditions.read { $0.pauses[.slowDisk] == nil } ? .queue : .disk)
        }
    }

    func time(_ client: Client, as part: RequestPart?) {
        client.timer.turn(to: part, at: apus_ticks(), requests.microsecondsPerTick)
    }

    /// Counts the requests of a client that has got its replies, or has left without them.
    @inline(never)
    func endRequests(of client: Client, count known: Int? = nil) {
        let (wasOpen, count) = (client.timer.isOpen, known ?? client.timer.takeCount(ofTotal: client.commandCount))
        let parts = client.timer.close(at: apus_ticks(), requests.microsecondsPerTick)
        // A refused command and a step of a transaction across shards are not in the count.
        let isCounted = count > 0 ? client.isApplication(after: count) : wasOpen && !client.sendsChanges
        guard isCounted, !client.isApplier else { return }
        if requests.count(max(1, count), of: requests.kind(of: client), parts, at: executor.now) {
            logSlowRequest(of: client, parts, commandCount: count)
        }
    }

    private func logSlowRequest(of client: Client, _ parts: RequestParts, commandCount: Int) {
        let details =
            [("port", RequestKind.all[requests.kind(of: client)].portName), ("database", "\(client.database)")]
            + [("user", client.user?.name.text ?? ""), ("commands", "\(commandCount)")]
            + [("cause", parts.longest.name), ("node", awaitedNode(of: client, for: parts.longest) ?? "")]
            + RequestPart.allCases.map { ($0.name + "_usec", "\(Int64(parts[$0]))") }
        executor.logger.noteSlowRequest(
            commandCount > 0 ? client.lastCommand : nil,
            of: client,
            microseconds: Int64(parts.total),
            details: details.flatMap { [$0, $1] }
        )
    }

    /// The address of the member that has answered last, or of the replica that has completed the quorum.
    private func awaitedNode(of client: Client, for part: RequestPart) -> String? {
        guard part != .quorum else {
            // A client whose replies are still held has lost its connection.
            let replica =
                client.held == nil
                ? node.replication.lastOfQuorum : node.replication.replicas.min { $0.offset < $1.offset }
            return replica?.address.description
        }
        guard part == .forwarding, let id = client.forwarder?.awaitedNode, let map = core.conditions.current.slotMap,
            let endpoint = map.members.first(where: { $0.id == id }).flatMap({ map.endpoint(of: $0.index) })
        else { return nil }
        return SocketAddress(host: endpoint.ip, port: Int(endpoint.port == 0 ? endpoint.tlsPort : endpoint.port))
            .description
    }
}

extension Client {
    /// Whether the last `count` commands look like those of an application, and not of a tool or of another node.
    @inline(never)
    fileprivate func isApplication(after count: Int) -> Bool {
        guard let command = lastCommand, !sendsChanges else { return false }
        guard command.keys.isEmpty else { return true }
        switch command.group {
        case .cluster: return false
        case .server: return command.flags.contains(.write) || command.flags.contains(.readonly)
        case .scripting: return command.flags.contains(.runsScript)
        // A pipeline often ends with PING or WAIT.
        default:
            return command.usesData || command.flags.contains(.pubsub) || count > 1 && !command.flags.contains(.admin)
        }
    }
}
