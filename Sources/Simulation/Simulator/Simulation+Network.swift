// The simulated network. Connections behave like TCP: bytes arrive in order or not at all. While the network is broken,
// bytes are held back and arrive later, as if they were retransmitted.

import ApusCluster

extension Simulation {
    struct Network {
        var connections: [Connection] = []
        /// Indices in `connections` that are free, because no node and no event refers to them.
        var vacancies: [Int] = []
        /// The events that wait for the network to work again, in the order in which they were sent.
        var held: [Event] = []
        /// The one-way paths that are cut. Do not iterate over them: their random order would make runs unrepeatable.
        var cuts: Set<Path> = []
        /// The additional delay of packets from a node, in milliseconds.
        var lag: [Int: Int64] = [:]
    }

    struct Path: Hashable {
        let from: Int
        let to: Int
    }

    /// A node's end of a connection.
    struct End {
        let node: Int
        let incarnation: Int
        var link: LinkID
    }

    struct Connection {
        var client: End
        /// The node that the client connects to; nil if no node has the address. `server` is nil until that node has
        /// accepted the connection.
        var target: Int?
        var server: End?
        /// Whether the connection was reset. Packets on it are lost.
        var isBroken = false
        /// When the last event in each direction arrives. Later events must not overtake it.
        var lastToServer: Moment
        var lastToClient: Moment
        /// The number of events and nodes that refer to the connection.
        var references = 1
    }

    // MARK: Sending

    mutating func open(_ link: LinkID, of number: Int, to ip: String, port: UInt16) {
        let client = End(node: number, incarnation: nodes[number].incarnation, link: link)
        let target = numbersByIP[ip].flatMap { configurations[$0].listeningBusPort == port ? $0 : nil }
        let connection = Connection(client: client, target: target, lastToServer: now, lastToClient: now)
        let place = network.vacancies.popLast() ?? network.connections.count
        if place == network.connections.count {
            network.connections.append(connection)
        } else {
            network.connections[place] = connection
        }
        nodes[number].connections[link] = place
        post(.connect(place), on: place, toServer: true)
    }

    mutating func close(_ link: LinkID, of number: Int) {
        guard let connection = nodes[number].connections[link] else { return }
        let isClient = isClient(number, link, of: connection)
        post(.closed(connection, toServer: isClient), on: connection, toServer: isClient)
        detach(link, of: number)
    }

    mutating func send(_ bytes: [UInt8], on link: LinkID, of number: Int) {
        guard let connection = nodes[number].connections[link] else { return }
        let isClient = isClient(number, link, of: connection)
        var sent = now
        if let uplinkBytesPerSecond {
            let microseconds = Int64(bytes.count) * 1_000_000 / uplinkBytesPerSecond
            sent = max(now, nodes[number].uplinkIsFreeAt) + .microseconds(microseconds)
            nodes[number].uplinkIsFreeAt = sent
        }
        post(.bytes(bytes, connection: connection, toServer: isClient), on: connection, toServer: isClient, after: sent)
    }

    /// Closes a connection of a machine that has crashed. The other node notices that later, by TCP keepalive.
    mutating func closeAfterCrash(_ link: LinkID, of number: Int) {
        guard let connection = nodes[number].connections[link] else { return }
        let isClient = isClient(number, link, of: connection)
        let noticed = now + configurations[number].nodeTimeout * 2
        post(.closed(connection, toServer: isClient), on: connection, toServer: isClient, after: noticed)
        detach(link, of: number)
    }

    /// Resets a connection. Both nodes see it close, and packets on it are lost.
    mutating func reset(_ connection: Int) {
        network.connections[connection].isBroken = true
        post(.closed(connection, toServer: true), on: connection, toServer: true)
        post(.closed(connection, toServer: false), on: connection, toServer: false)
    }

    private func isClient(_ number: Int, _ link: LinkID, of connection: Int) -> Bool {
        let client = network.connections[connection].client
        return client.node == number && client.link == link
    }

    /// Removes a node's end of a connection.
    mutating func detach(_ link: LinkID, of number: Int) {
        guard let connection = nodes[number].connections.removeValue(forKey: link) else { return }
        release(connection)
    }

    private mutating func release(_ connection: Int) {
        network.connections[connection].references -= 1
        if network.connections[connection].references == 0 { network.vacancies.append(connection) }
    }

    /// Sends an event along a connection, after all earlier ones.
    private mutating func post(_ event: Event, on connection: Int, toServer: Bool, after sent: Moment? = nil) {
        let delay = Int64.random(
            in: (delayMilliseconds.lowerBound * 1000)...(delayMilliseconds.upperBound * 1000),
            using: &random
        )
        var due = (sent ?? now) + .microseconds(delay)
        if !network.lag.isEmpty, let path = path(of: event), let lag = network.lag[path.from] {
            due = due + .milliseconds(lag)
        }
        if toServer {
            due = max(due, network.connections[connection].lastToServer)
            network.connections[connection].lastToServer = due
        } else {
            due = max(due, network.connections[connection].lastToClient)
            network.connections[connection].lastToClient = due
        }
        network.connections[connection].references += 1
        queue.insert(event, at: due)
    }

    // MARK: Arriving

    /// Delivers an event to its node. Holds the event back if its network path is broken or the node is paused.
    mutating func deliver(_ event: Event) {
        if let path = path(of: event) {
            guard isOpen(path) else { return network.held.append(event) }
            if nodes[path.to].isPaused, nodes[path.to].state != nil, isForProcess(event) {
                return nodes[path.to].waiting.append(event)
            }
        }
        deliverToProcess(event)
    }

    /// Gives an event that has arrived to the process.
    mutating func deliverToProcess(_ event: Event) {
        if keepsHistory { record(event) }
        switch event {
        case .tick: preconditionFailure("a tick is not sent over the network")
        case .connect(let connection): connect(connection)
        case .accepted(let connection, let number, let incarnation): accept(connection, by: number, incarnation)
        case .connected(let connection):
            if let (number, link) = openEnd(network.connections[connection].client) {
                handle(.linkConnected(link, localIP: addresses[number]), on: number)
            }
        case .refused(let connection):
            if let (number, link) = openEnd(network.connections[connection].client) {
                detach(link, of: number)
                handle(.linkClosed(link), on: number)
            }
        case .bytes(let bytes, let connection, let toServer): arrive(bytes, connection, toServer: toServer)
        case .closed(let connection, let toServer):
            if let (number, link) = openEnd(end(of: connection, atServer: toServer)) {
                detach(link, of: number)
                handle(.linkClosed(link), on: number)
            }
        }
        if let connection = connection(of: event) { release(connection) }
    }

    /// The kernel establishes a connection, and the process accepts it when it runs.
    private mutating func connect(_ connection: Int) {
        guard openEnd(network.connections[connection].client) != nil else { return }
        guard let target = network.connections[connection].target, nodes[target].state != nil else {
            return post(.refused(connection), on: connection, toServer: false)
        }
        network.connections[connection].references += 1
        let incarnation = nodes[target].incarnation
        if nodes[target].isPaused {
            nodes[target].waiting.append(.accepted(connection, by: target, incarnation: incarnation))
        } else {
            accept(connection, by: target, incarnation)
            release(connection)
        }
        post(.connected(connection), on: connection, toServer: false)
    }

    private mutating func accept(_ connection: Int, by number: Int, _ incarnation: Int) {
        guard nodes[number].incarnation == incarnation, nodes[number].state != nil else { return }
        let client = network.connections[connection].client.node
        let (peerIP, localIP, time) = (addresses[client], addresses[number], time(of: number))
        let link = nodes[number].state?.acceptLink(peerIP: peerIP, localIP: localIP, at: time)
        guard let link else { return }
        nodes[number].connections[link] = connection
        network.connections[connection].references += 1
        network.connections[connection].server = End(node: number, incarnation: incarnation, link: link)
    }

    private mutating func arrive(_ bytes: [UInt8], _ connection: Int, toServer: Bool) {
        guard !network.connections[connection].isBroken else { return }
        guard let end = end(of: connection, atServer: toServer) else { return }
        guard let (number, link) = openEnd(end) else {
            // A process that was started again does not know its old connections, so the kernel resets them.
            guard nodes[end.node].state != nil, nodes[end.node].incarnation != end.incarnation else { return }
            return post(.closed(connection, toServer: !toServer), on: connection, toServer: !toServer)
        }
        handle(.received(bytes, on: link), on: number)
    }

    /// The node and link of `end`; nil if the link was closed or its process has ended.
    private func openEnd(_ end: End?) -> (node: Int, link: LinkID)? {
        guard let end, nodes[end.node].incarnation == end.incarnation, nodes[end.node].connections[end.link] != nil,
            nodes[end.node].state != nil
        else { return nil }
        return (end.node, end.link)
    }

    private func end(of connection: Int, atServer: Bool) -> End? {
        atServer ? network.connections[connection].server : network.connections[connection].client
    }

    // MARK: Paths

    func isOpen(_ path: Path) -> Bool {
        guard nodes[path.from].side == nodes[path.to].side else { return false }
        return network.cuts.isEmpty || !network.cuts.contains(path)
    }

    /// The nodes that send and receive `event`; nil if it does not use the network, or no node has the target address.
    func path(of event: Event) -> Path? {
        switch event {
        case .tick, .accepted: return nil
        case .connect(let connection): return path(connection, toServer: true)
        case .connected(let connection), .refused(let connection): return path(connection, toServer: false)
        case .bytes(_, let connection, let toServer), .closed(let connection, let toServer):
            return path(connection, toServer: toServer)
        }
    }

    private func path(_ connection: Int, toServer: Bool) -> Path? {
        guard let server = network.connections[connection].target else { return nil }
        let client = network.connections[connection].client.node
        return toServer ? Path(from: client, to: server) : Path(from: server, to: client)
    }

    private func isForProcess(_ event: Event) -> Bool {
        if case .connect = event { return false }
        return true
    }

    private func connection(of event: Event) -> Int? {
        switch event {
        case .tick: nil
        case .connect(let connection), .connected(let connection), .accepted(let connection, _, _),
            .refused(let connection), .bytes(_, let connection, _), .closed(let connection, _):
            connection
        }
    }

    private mutating func record(_ event: Event) {
        trace.mix(UInt64(truncatingIfNeeded: now.microseconds))
        guard let path = path(of: event) else { return }
        trace.mix(UInt64(path.from) << 32 | UInt64(path.to))
        switch event {
        case .tick, .accepted: break
        case .connect: trace.note(.link("connects", from: path.from, to: path.to), at: now)
        case .connected: trace.note(.link("has the connection", from: path.from, to: path.to), at: now)
        case .refused: trace.note(.link("refuses the connection", from: path.from, to: path.to), at: now)
        case .closed: trace.note(.link("closes the connection", from: path.from, to: path.to), at: now)
        case .bytes(let bytes, _, _):
            trace.mix(bytes)
            trace.note(.packet(bytes, from: path.from, to: path.to), at: now)
        }
    }
}
