// The questions and actions with which a `SessionRouter` places a command.

package import ApusCluster
package import ApusCommands
internal import ApusKeyspace
package import ApusProtocol

extension ShardAccess {
    /// Returns the slot of each key of a command. For EXEC, these are the keys of all queued commands.
    package func slots(of command: Command, _ arguments: Arguments, _ session: Session) -> [Int] {
        executor.routing.routedKeys(of: command, arguments, session).map(\.key.slot)
    }

    /// Returns the databases of KEYS, FLUSHDB and their kin in a request.
    package func coveredDatabases(of command: Command, _ arguments: Arguments, _ session: Session) -> [Int] {
        var databases: [Int] = []
        executor.forEachCall(of: command, arguments, session) { if $0.coversDatabase { databases.append($2) } }
        return databases
    }

    /// Returns the lowest slot whose keys in the command this node does not serve, and its route.
    package func firstUnservedSlot(of command: Command, _ arguments: Arguments, _ session: Session, by map: SlotMap)
        -> (slot: Int, route: Route)?
    {
        let routing = executor.routing
        let keys = routing.routedKeys(of: command, arguments, session).filter { !map.servesHere($0.key.slot) }
        for (slot, keys) in Dictionary(grouping: keys, by: \.key.slot).sorted(by: { $0.key < $1.key }) {
            if let route = routing.redirection(of: command, on: keys, session, by: map)?.route { return (slot, route) }
        }
        return nil
    }

    /// Whether the command that is being admitted is an EVALSHA of a script that this node lacks.
    package func lacksScript(for command: Command, _ arguments: Arguments, _ session: Session) -> Bool {
        guard case .script(.digest) = command.scope, session.script == nil else { return false }
        // A wrong number of keys also leaves the session without a script, but has an error of its own.
        return parseInteger(arguments[2]).map { $0 >= 0 && $0 <= arguments.count - 3 } == true
    }

    /// Ends a command that has not run, and that its client may send again. EXEC ends its transaction.
    ///
    /// - Parameter showsData: whether the reply tells that a key is missing.
    package func dismiss(_ command: Command, of session: Session, showsData: Bool) {
        // The look-up may have removed an expired key that clients wait for.
        if executor.call.mustHandleWaits { executor.serveReady() }
        if command.runsTransaction { executor.endTransaction(session) }
        if !showsData { executor.noteReplyWithoutData(to: command) }
    }
}

extension SlotMap {
    /// Whether a call names keys, and this node serves all of them without further checks.
    package func servesKeys(of command: Command, _ arguments: Arguments, in database: Int) -> Bool {
        var (hasKeys, servesAll) = (false, true)
        placement.forEachSlot(of: command, arguments, in: database) { slot in
            hasKeys = true
            servesAll = servesAll && servesHere(slot)
        }
        return hasKeys && servesAll
    }
}
