// Lua source text as all workers share it: a script of EVAL, or a library of functions.

internal import ApusCommands
internal import ApusProtocol
internal import ApusScripting
internal import Synchronization

/// Each worker compiles a program when it first uses it. Thread: any.
final class Program: Sendable {
    /// Something that a client can call. A script has one entry, and a library has one for each function.
    struct Entry: Equatable {
        let name: String
        /// Nil for a script without a header. Such a script is not known to write until it does.
        let flags: ScriptFlags?
        var description: [UInt8]?
    }

    let kind: ScriptEnvironment.Kind
    /// The SHA-1 digest of a script, or the name of a library.
    let name: String
    let source: [UInt8]
    let entries: [Entry]
    /// Whether a run has needed other partitions than those of its declared keys. If so, later runs lock all
    /// partitions.
    let needsAllPartitions = Atomic<Bool>(false)
    /// Whether a run has used other slots than those of its declared keys. If so, later runs wait for all reserved keys.
    let usesOtherSlots = Atomic<Bool>(false)
    /// The number of runs that begin as transactions across shards, because a recent one has needed that.
    let crossShardRunCount = Atomic<Int>(0)

    init(script source: Bytes) throws(ScriptError) {
        (kind, name, self.source) = (.scripts, SHA1.hexDigest(of: source), source.array)
        entries = [Entry(name: name, flags: try ScriptHeader.flags(of: source))]
    }

    init(library name: String, source: Bytes, functions: [RegisteredFunction]) {
        (kind, self.name, self.source) = (.functions, name, source.array)
        entries = functions.map { Entry(name: $0.name, flags: $0.flags, description: $0.description) }
    }
}

/// The script or function that a command runs.
struct Script {
    let program: Program
    /// The index in the entries of the program.
    let index: Int
    let flags: ScriptFlags?
    /// Whether the script is not registered yet.
    let isNew: Bool

    init(_ program: Program, index: Int = 0, isNew: Bool = false) {
        (self.program, self.index, self.isNew, flags) = (program, index, isNew, program.entries[index].flags)
    }

    var name: String { program.entries[index].name }

    func isReadOnly(under command: Command) -> Bool {
        command.flags.contains(.readonly) || flags?.contains(.noWrites) == true
    }

    /// Throws if the flags of the script keep `command` from running it.
    ///
    /// - Parameter isInCluster: whether the client sees a cluster. A client of the gateway sees one server.
    func checkFlags(for command: Command, isInCluster: Bool, isStale: Bool = false) throws(ScriptError) {
        if flags?.contains(.noCluster) == true, isInCluster {
            throw ScriptError("Can not run script on cluster, 'no-cluster' flag is set.")
        }
        if isStale, flags?.contains(.allowStale) != true { throw ScriptError(text: CommandRefusal.stale.text) }
        if flags?.contains(.noWrites) == false, command.flags.contains(.readonly) {
            throw ScriptError("Can not execute a script with write flag using *_ro command.")
        }
    }

    /// The flags by which `command` is admitted when it runs this script.
    func admissionFlags(of command: Command) -> CommandFlags {
        guard let flags else { return command.flags }
        let common = command.flags.subtracting(.mayReplicate)
        if flags.contains(.noWrites) { return common }
        return common.union(flags.contains(.allowOutOfMemory) ? .write : [.write, .denyoom])
    }
}

extension HashableBytes {
    /// Digests and the names of functions are case-insensitive.
    init(ignoringCase name: Bytes) {
        var bytes = name.array
        for index in bytes.indices where bytes[index] &- 0x41 < 26 { bytes[index] |= 0x20 }
        self.init(bytes)
    }

    init(ignoringCase name: String) { self.init(Array(name.lowercased().utf8)) }
}
