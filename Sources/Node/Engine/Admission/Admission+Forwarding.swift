// Lets an entry node forward a request without the executor, which would parse it once more.
//
// These checks only prove that `verdictBeforeLocking` would let the request pass. If one fails, the executor takes the
// request, and gives the verdict with its error and statistics.

internal import ApusCommands
internal import ApusProtocol

extension Admission {
    /// Whether only its command can keep the session's next request from being forwarded.
    @inline(__always)
    func mayForward(for session: Session) -> Bool {
        session.obstacles.isSubset(of: [.restricted, .tracksReads]) && session.partial.isUntouched
            && !(session.cachesKeys && session.tracking?.isCachingGiven == true)
            && !executor.adopted.isPausedByGateway(.write, at: executor.now)
    }

    @inline(__always)
    func mayForward(_ command: Command, _ arguments: Arguments, of session: Session) -> Bool {
        command.arity.allows(arguments.count) && !command.flags.contains(.protected)
            && (session.obstacles.isEmpty || session.granted.contains(command)
                || executor.access.isAllowed(command, arguments, session))
    }
}
