// A script that has run for longer than `busy-reply-threshold`, as other clients see it.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusScripting
internal import Synchronization

/// Thread: any.
final class SlowScript: Sendable {
    /// A script must be atomic. So it can either write or be killed, whichever comes first.
    private enum State: UInt8, AtomicRepresentable { case reading, writing, killed }

    let script: Script
    /// The command that has started the script.
    let arguments: [[UInt8]]
    /// In steady milliseconds.
    let startTime: Int64
    private let locked: Mutex<PartitionSet>
    private let state: Atomic<State>

    init(_ script: Script, arguments: [[UInt8]], startTime: Int64, partitions: PartitionSet, isKillable: Bool) {
        (self.script, self.arguments, self.startTime) = (script, arguments, startTime)
        locked = Mutex(partitions)
        state = Atomic(isKillable ? .reading : .writing)
    }

    /// The partitions that the script has locked.
    var partitions: PartitionSet {
        get { locked.withLock { $0 } }
        set { locked.withLock { $0 = newValue } }
    }

    var kind: ScriptEnvironment.Kind { script.program.kind }
    var killCommand: String { kind == .scripts ? "SCRIPT KILL" : "FUNCTION KILL" }
    var busyText: String { "BUSY Redis is busy running a script. You can only call \(killCommand) or SHUTDOWN NOSAVE." }
    var refusal: CommandRefusal { CommandRefusal(.slowScript, busyText) }
    var isKilled: Bool { state.load(ordering: .relaxed) == .killed }

    func logLine(at now: Int64) -> String {
        "Slow script detected: still in execution after \(now - startTime) milliseconds. You can try killing the script "
            + "using the \(killCommand) command. Script name is: \(script.name)."
    }

    /// Returns false if the script was killed.
    func beginWriting() -> Bool { leaveReading(for: .writing) }

    /// Returns false if the script has written or was created as not killable.
    func kill() -> Bool { leaveReading(for: .killed) }

    private func leaveReading(for next: State) -> Bool {
        let (isChanged, original) = state.compareExchange(expected: .reading, desired: next, ordering: .relaxed)
        return isChanged || original == next
    }
}

extension ConditionView {
    /// The error for commands that cannot run beside a slow script; nil if there is no such script.
    var busyText: String? { slowScripts.first?.busyText }

}

extension Call {
    var slowScripts: [SlowScript] { executor.adopted.slowScripts + scripts.slowAcrossShards.withLock { $0 } }

    /// Kills the slow scripts or functions that can be killed. Throws if there is none.
    func killSlowScripts(_ kind: ScriptEnvironment.Kind) throws(ScriptError) {
        let slowScripts = slowScripts
        guard let busyText = slowScripts.first?.busyText else {
            throw ScriptError(text: "NOTBUSY No scripts in execution right now.")
        }
        let results = slowScripts.filter { $0.kind == kind }.map { $0.kill() }
        guard !results.isEmpty else { throw ScriptError(text: busyText) }
        guard results.contains(true) else {
            throw ScriptError(
                text:
                    "UNKILLABLE Sorry the script already executed write commands against the dataset. You can either wait "
                    + "the script termination or kill the server in a hard way using the SHUTDOWN NOSAVE command."
            )
        }
    }
}
