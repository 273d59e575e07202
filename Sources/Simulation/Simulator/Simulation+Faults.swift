// The faults: processes that crash or are paused, power failures, broken networks and wrong clocks.

import ApusCluster

extension Simulation {
    // MARK: Processes

    /// Ends a node's process. Its peers see the connections close at once. With `silently`, the whole machine crashes,
    /// and the peers notice that only after two node timeouts.
    ///
    /// nodes.conf stays as it was written.
    public mutating func crash(_ number: Int, silently: Bool = false) {
        nodes[number].state = nil
        nodes[number].isPaused = false
        nodes[number].waiting = []
        nodes[number].effectsBeforePowerLoss = nil
        for link in nodes[number].connections.keys.sorted() {
            if silently { closeAfterCrash(link, of: number) } else { close(link, of: number) }
        }
        note("node \(number) crashes\(silently ? " silently" : "")")
    }

    /// The machine loses its power: its connections are not closed, and files that were not synced may be lost.
    ///
    /// - Parameter count: the number of effects after which the power fails. Nil: now.
    public mutating func losePower(_ number: Int, afterEffects count: Int? = nil) {
        if let count {
            nodes[number].effectsBeforePowerLoss = count
            return
        }
        crash(number, silently: true)
        if Bool.random(using: &random) { nodes[number].disk.written = nodes[number].disk.synced }
        nodes[number].disk.synced = nodes[number].disk.written
        watch.forgetUnsynced(number)
        note("node \(number) has lost its power")
    }

    /// Cancels a power failure that was to come after some effects.
    public mutating func cancelPowerLoss(of number: Int) { nodes[number].effectsBeforePowerLoss = nil }

    /// SIGSTOP: the process does not run, and the kernel keeps arriving packets.
    public mutating func pause(_ number: Int) {
        guard nodes[number].state != nil else { return }
        nodes[number].isPaused = true
        note("node \(number) is paused")
    }

    /// SIGCONT: the process handles the overdue tick first, then the packets that have arrived.
    public mutating func resume(_ number: Int) {
        guard nodes[number].isPaused else { return }
        nodes[number].isPaused = false
        note("node \(number) goes on")
        let waiting = nodes[number].waiting
        nodes[number].waiting = []
        for event in waiting {
            // The event arrived before the current network faults, so they do not stop it.
            if case .tick = event { carryOut(event) } else { deliverToProcess(event) }
        }
    }

    public func isPaused(_ number: Int) -> Bool { nodes[number].isPaused }

    // MARK: Disks

    public func disk(of number: Int) -> Disk { nodes[number].disk }

    /// Gives a machine that is down an empty disk, or one with the files of an earlier time or of another node.
    ///
    /// - Parameter isClone: whether the files are those of a node that still runs. The safety rules then ignore it.
    public mutating func replaceDisk(of number: Int, with disk: Disk, isClone: Bool = false) {
        precondition(nodes[number].state == nil, "node \(number) runs")
        nodes[number].disk = disk
        watch.forgetDisk(of: number, isClone: isClone)
        note("node \(number) gets \(disk.written == nil ? "an empty disk" : isClone ? "a clone" : "an older disk")")
    }

    // MARK: Network

    /// Gives a machine that is down another address, which no other machine has.
    public mutating func move(_ number: Int, to address: String) {
        precondition(nodes[number].state == nil && numbersByIP[address] == nil, "the node runs, or the address is used")
        (numbersByIP[addresses[number]], numbersByIP[address], addresses[number]) = (nil, number, address)
        note("node \(number) gets the address \(address)")
    }

    /// Divides the network: nodes reach only those of their own group. All nodes that are not given form one group.
    public mutating func partition(_ groups: [Int]...) { partition(groups) }

    public mutating func partition(_ groups: [[Int]]) {
        for number in nodes.indices { nodes[number].side = 0 }
        for (side, group) in groups.enumerated() {
            for number in group { nodes[number].side = side + 1 }
        }
        note("the network is divided: \(groups) and the rest")
        releaseHeld()
    }

    /// Breaks the network in one direction: packets from `number` do not reach `other`.
    public mutating func cut(from number: Int, to other: Int) {
        network.cuts.insert(Path(from: number, to: other))
        note("nothing gets from node \(number) to node \(other)")
    }

    /// Delays all packets from a node.
    public mutating func slow(_ number: Int, byMilliseconds lag: Int64) {
        network.lag[number] = lag
        note("packets from node \(number) take \(lag) ms longer")
    }

    /// Ends all faults of the network. Packets that were held arrive now.
    public mutating func heal() {
        for number in nodes.indices { nodes[number].side = 0 }
        network.cuts = []
        network.lag = [:]
        note("the network works again")
        releaseHeld()
    }

    private mutating func releaseHeld() {
        let held = network.held
        network.held = []
        for event in held {
            if let path = path(of: event), !isOpen(path) {
                network.held.append(event)
            } else {
                queue.insert(event, at: now)  // This keeps their order. Packets that are sent later come after them.
            }
        }
    }

    /// Resets a random connection of the node. Packets on it are lost.
    public mutating func resetConnection(of number: Int) {
        let links = nodes[number].connections.keys.sorted()
        guard let link = links.randomElement(using: &random), let connection = nodes[number].connections[link] else {
            return
        }
        note("a connection of node \(number) is reset")
        reset(connection)
    }

    // MARK: Clocks

    /// Makes a node's clock run too fast, by `drift` microseconds per second, or too slow if `drift` is negative.
    public mutating func driftClock(of number: Int, perMillion drift: Int64) {
        nodes[number].clock.drift(by: drift, at: now)
        note("the clock of node \(number) gains \(drift) µs per second")
    }

    /// Shifts a node's clock. A running node's clock can only jump forward, as after a suspension of the machine.
    public mutating func jumpClock(of number: Int, by duration: Duration) {
        precondition(duration >= .zero || nodes[number].state == nil, "a running node's clock does not go back")
        nodes[number].clock.jump(by: duration, at: now)
        note("the clock of node \(number) jumps by \(duration)")
    }

    mutating func note(_ text: String) {
        guard keepsHistory else { return }
        trace.note(.fault(text), at: now)
    }
}
