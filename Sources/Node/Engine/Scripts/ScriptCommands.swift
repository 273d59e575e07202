// EVAL and its variants, FCALL, and SCRIPT.

public import ApusCommands
internal import ApusProtocol
internal import ApusScripting

public enum ScriptCommands {
    public static let all: [Command] = [
        runner("eval", "Runs a Lua script.", .source, since: "2.6.0"),
        runner("evalsha", "Runs the Lua script that has this SHA-1 digest.", .digest, since: "2.6.0"),
        runner("fcall", "Runs a function.", .function),
        runner("eval_ro", "Runs a Lua script that only reads.", .source, isReadOnly: true),
        runner("evalsha_ro", "Runs a Lua script that only reads, by its SHA-1 digest.", .digest, isReadOnly: true),
        runner("fcall_ro", "Runs a function that only reads.", .function, isReadOnly: true),
        script, FunctionCommands.function,
    ]

    private static func runner(
        _ name: String,
        _ summary: String,
        _ naming: Command.ScriptNaming,
        since: String = "7.0.0",
        isReadOnly: Bool = false
    ) -> Command {
        Command(
            name,
            summary,
            arity: .atLeast(3),
            keys: .counted(at: 2, isReadOnly ? [.readOnly, .access] : [.readWrite, .access, .update]),
            flags: [
                .noscript, .stale, .skipMonitor, .runsScript, .movableKeys, isReadOnly ? .readonly : .mayReplicate,
            ],
            group: .scripting,
            since: since,
            complexity: "Depends on the Lua code.",
            scope: .script(naming),
            syntax: "<\(naming.rawValue)> <numkeys:integer> [<key:key>...] [<arg>...]",
            reportingErrors { call throws(ScriptError) in try run(call) }
        )
    }

    private static func run(_ call: Call) throws(ScriptError) {
        let (executor, session) = (call.executor, call.session)
        // Monitors see the script before its commands.
        if executor.obstacles.contains(.monitored) { executor.monitors.show(call.command, call.arguments, session) }
        let (script, keyCount) = try resolve(call.command, call.arguments) { naming throws(ScriptError) in
            // Earlier commands of a transaction may have replaced the script with which it was admitted.
            if let admitted = session.script.take(), !executor.isInTransaction { return admitted }
            return try executor.core.scripts.script(call.arguments[1], as: naming)
        }
        func run() throws(ScriptError) { try executor.scriptRunner.run(script, keyCount: keyCount, call, session) }
        guard !executor.isInTransaction, TentativeRun.suits(session, nil, on: executor) else { return try run() }
        _ = try executor.tentativeRun.attempt(for: session, run)
    }

    /// Finds the script of a call, and checks its number of keys.
    @inline(__always)
    static func resolve(
        _ command: Command,
        _ arguments: Arguments,
        find: (Command.ScriptNaming) throws(ScriptError) -> Script
    ) throws(ScriptError) -> (script: Script, keyCount: Int) {
        guard case .script(let naming) = command.scope else { preconditionFailure("the command runs no script") }
        // For EVAL, and for EVALSHA with a digest of the right length, Redis checks the number of keys first.
        let checksKeysFirst = naming == .source || naming == .digest && arguments[1].count == 40
        let earlyCount = checksKeysFirst ? try keyCount(arguments, naming) : nil
        let script = try find(naming)
        return if let earlyCount { (script, earlyCount) } else { (script, try keyCount(arguments, naming)) }
    }

    private static func keyCount(_ arguments: Arguments, _ naming: Command.ScriptNaming) throws(ScriptError) -> Int {
        guard let count = parseInteger(arguments[2]) else {
            throw ScriptError(
                naming == .function ? "Bad number of keys provided" : "value is not an integer or out of range"
            )
        }
        guard count <= arguments.count - 3 else {
            throw ScriptError("Number of keys can't be greater than number of args")
        }
        guard count >= 0 else { throw ScriptError("Number of keys can't be negative") }
        return Int(count)
    }

    // MARK: SCRIPT

    private static let script = Command(
        "script",
        "A container for commands about Lua scripts.",
        group: .scripting,
        since: "2.6.0",
        helpSince: "5.0.0",
        helpCategories: ["scripting"],
        subcommands: [load, exists, show, flush, kill, debug]
    )

    private static let load = Command(
        "script|load",
        "Stores a script without running it, and returns its SHA-1 digest.",
        arity: .exactly(3),
        flags: [.noscript, .stale],
        routing: .nodes(.own),
        group: .scripting,
        since: "2.6.0",
        complexity: "O(N), where N is the length of the script",
        tips: ["request_policy:all_nodes", "response_policy:all_succeeded"],
        scope: .nothing,
        syntax: "<script>",
        reportingErrors { call throws(ScriptError) in
            let script = try call.scripts.script(call.arguments[2], as: .source)
            _ = try call.executor.scriptRunner.compile(script)
            call.scripts.add(script.program, from: .load)
            call.reply.bulk(script.name)
        }
    )

    private static let exists = Command(
        "script|exists",
        "Returns for each SHA-1 digest whether its script is stored.",
        arity: .atLeast(3),
        flags: [.noscript, .stale],
        group: .scripting,
        since: "2.6.0",
        complexity: "O(1) for each digest, so O(N) for N digests",
        tips: ["request_policy:all_shards", "response_policy:agg_logical_and"],
        scope: .nothing,
        syntax: "<sha1>...",
        reportingErrors { call throws(ScriptError) in
            call.reply.array(call.arguments.count - 2)
            for index in 2..<call.arguments.count {
                call.reply.integer(call.scripts.program(digest: call.arguments[index]) == nil ? 0 : 1)
            }
        }
    )

    private static let show = Command(
        "script|show",
        "Returns the source of a stored script.",
        arity: .exactly(3),
        flags: [.noscript, .stale],
        group: .scripting,
        since: "8.0.0",
        scope: .nothing,
        syntax: "<sha1>",
        reportingErrors { call throws(ScriptError) in
            guard let program = call.scripts.program(digest: call.arguments[2]) else {
                throw ScriptError(text: "NOSCRIPT No matching script.")
            }
            program.source.withBytes { call.reply.bulk($0) }
        }
    )

    private static let flush = Command(
        "script|flush",
        "Removes all stored scripts.",
        arity: .atLeast(2),
        flags: [.noscript, .stale],
        routing: .nodes(.own),
        group: .scripting,
        since: "2.6.0",
        history: ["6.2.0": "Takes `ASYNC` and `SYNC`."],
        complexity: "O(N), where N is the number of stored scripts",
        tips: ["request_policy:all_nodes", "response_policy:all_succeeded"],
        scope: .nothing,
        syntax: "[flush-type@6.2.0(ASYNC | SYNC)]",
        reportingErrors { call throws(ScriptError) in
            guard call.hasValidFlushMode else { throw ScriptError("SCRIPT FLUSH only support SYNC|ASYNC option") }
            call.scripts.removeScripts()
            call.executor.sweepScripts()
            call.reply.ok()
        }
    )

    private static let kill = killer(
        "script|kill",
        "Ends a slow script that has not written.",
        .scripts,
        since: "2.6.0"
    )

    /// Creates SCRIPT KILL or FUNCTION KILL. The command needs all partitions. So it waits until a running script has
    /// ended or has become slow.
    static func killer(_ name: String, _ summary: String, _ kind: ScriptEnvironment.Kind, since: String) -> Command {
        Command(
            name,
            summary,
            arity: .exactly(2),
            flags: [.noscript, .allowBusy],
            routing: .nodes(.anySuccess),
            group: .scripting,
            since: since,
            tips: ["request_policy:all_shards", "response_policy:one_succeeded"],
            scope: .everything,
            reportingErrors { call throws(ScriptError) in
                try call.killSlowScripts(kind)
                call.reply.ok()
            }
        )
    }

    private static let debug = Command(
        "script|debug",
        "Accepts only NO, because this server has no debugger for scripts.",
        arity: .atLeast(3),
        flags: .noscript,
        group: .scripting,
        since: "3.2.0",
        scope: .nothing,
        syntax: "mode(YES | SYNC | NO) [<engine@9.1.0>]",
        reportingErrors { call throws(ScriptError) in
            guard call.arguments.count <= 4 else { return call.replySubcommandSyntax() }
            if call.arguments.count == 4, !call.arguments[3].isWord("lua") {
                throw ScriptError("No scripting engine found with name '\(call.arguments[3].text)' to enable debug")
            }
            let mode = call.arguments[2]
            if mode.isWord("YES") || mode.isWord("SYNC") {
                throw ScriptError("This server has no Lua debugger. Use redis.log or MONITOR to follow a script")
            }
            guard mode.isWord("NO") else { throw ScriptError("Use SCRIPT DEBUG YES/SYNC/NO") }
            call.reply.ok()
        }
    )
}

/// Returns the body of a command that replies with the errors of `body`. Unlike a `CommandError`, they can have any
/// text.
func reportingErrors(_ body: @escaping @Sendable (Call) throws(ScriptError) -> Void) -> Command.Body {
    { call in do throws(ScriptError) { try body(call) } catch { call.reply.error(error.text) } }
}

extension Call {
    var scripts: ScriptRegistry { executor.core.scripts }

    /// Whether nothing but SYNC or ASYNC follows the subcommand.
    var hasValidFlushMode: Bool {
        arguments.count == 2 || arguments.count == 3 && (arguments[2].isWord("SYNC") || arguments[2].isWord("ASYNC"))
    }
}
