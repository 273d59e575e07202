// Makes commands wait while another thread works with their keys (`KeysInTransit`), as for MIGRATE or a long command.

internal import ApusCommands
public import ApusKeyspace
internal import ApusProtocol

extension Executor {
    /// Whether work must wait because it may touch a key in transit.
    func waitsForTransit(_ work: WorkUnit) -> Bool {
        var touches = false
        work.forEachCall(on: self) { touches = touches || touchesTransit($0, $1, in: $2) }
        if touches { return true }
        guard case .part(let part) = work.kind else { return false }
        return part.keys.contains { name in
            name.bytes.withBytes { bytes in
                let key = core.partitions.key(bytes, in: name.database)
                return observers(of: key).transit.contains(key.hash)
            }
        }
    }

    func touchesTransit(_ command: Command, _ arguments: Arguments, in database: Int) -> Bool {
        var touches = false
        if mayTouchAnyKey(command, arguments)
            || command.traits.contains(.awaitsLongCommands) && core.workspaces.areInUse
        {
            guard areKeysInTransit else { return false }
            core.workspaces.pause(at: now)
            return true
        }
        core.partitions.forEachKey(of: command, arguments, in: database) { key, _ in
            let observers = core.observers[core.partitions.partition(ofSlot: key.slot)]
            if observers.transit.contains(key.hash) { touches = true }
        }
        return touches
    }

    /// Whether a key in the locked partitions is in transit.
    public var areKeysInTransit: Bool {
        var areThere = false
        call.hold.set.forEach { if !core.observers[$0].transit.isEmpty { areThere = true } }
        return areThere
    }

    func mayTouchAnyKey(_ command: Command, _ arguments: Arguments) -> Bool {
        switch command.scope {
        case .allValues, .allKeys, .script: true
        // A snapshot needs all values of a slot that is flushed, including the lent ones.
        case .slot: isInSnapshot && command.flags.contains(.write)
        case .keysAndBeyond(let reachesBeyond): reachesBeyond(arguments)
        case .keysAndCompanions(let reachesBeyond): reachesBeyond(arguments, core.partitions)
        default: false
        }
    }

    /// Makes commands that touch `keys` wait until `endTransit`. The partitions must be locked.
    public func beginTransit(of keys: [Key]) {
        for key in keys { core.observers[core.partitions.partition(ofSlot: key.slot)].transit.insert(key.hash) }
        let count = keys.count
        core.conditions.change { $0.keysInTransit += count }
        confirmConditions()
    }

    /// Makes the next `serveReady` retry the blocked commands that were deferred because of keys in transit or
    /// guarded keys in the locked partitions.
    public func resumeDeferred() {
        call.hold.set.forEach { if core.observers[$0].waits.resumeDeferred() { call.mustHandleWaits = true } }
    }

    /// Lets commands use `keys` again after `beginTransit`. Their partitions must be locked.
    public func endTransit(of keys: [Key]) {
        for key in keys { core.observers[core.partitions.partition(ofSlot: key.slot)].transit.remove(key.hash) }
        let count = keys.count
        core.conditions.change { $0.keysInTransit -= count }
        confirmConditions()
    }
}
