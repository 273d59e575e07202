// FUNCTION, which loads, lists and removes libraries of functions.

internal import ApusCommands
internal import ApusPersistence
internal import ApusProtocol
internal import ApusScripting

enum FunctionCommands {
    static let function = Command(
        "function",
        "A container for commands about functions.",
        group: .scripting,
        since: "7.0.0",
        helpCategories: ["scripting"],
        subcommands: [
            load, delete, flush, restore, dump, list, stats,
            ScriptCommands.killer(
                "function|kill",
                "Ends a slow function that has not written.",
                .functions,
                since: "7.0.0"
            ),
        ]
    )

    // MARK: Changing

    private static let tipsOfChanges: [StaticString] = ["request_policy:all_shards", "response_policy:all_succeeded"]
    private static let linear = "O(N), where N is the number of functions"

    private static let load = Command(
        "function|load",
        "Adds a library, and returns its name.",
        arity: .atLeast(3),
        flags: [.write, .denyoom, .noscript],
        group: .scripting,
        since: "7.0.0",
        complexity: "O(1), without the time to compile the source",
        tips: tipsOfChanges,
        scope: .everything,
        syntax: "[REPLACE] <function-code>",
        reportingErrors { call throws(ScriptError) in
            let last = call.arguments.count - 1
            for index in 2..<last where !call.arguments[index].isWord("REPLACE") {
                throw ScriptError("Unknown option given: \(call.arguments[index].text)")
            }
            let name = try add(call.arguments[last], replaces: last > 2, call)
            call.noteChange()
            call.reply.bulk(name)
        }
    )

    /// Compiles and registers a library, and returns its name.
    private static func add(_ source: Bytes, replaces: Bool, _ call: Call) throws(ScriptError) -> String {
        let name = try ScriptHeader.libraryName(of: source)
        guard replaces || call.scripts.libraries[name] == nil else {
            throw ScriptError("Library '\(name)' already exists")
        }
        let library = try call.loadLibrary(source)
        try call.scripts.changeLibraries { all throws(ScriptError) in try all.insert(library) }
        return name
    }

    private static let delete = Command(
        "function|delete",
        "Removes a library with its functions.",
        arity: .exactly(3),
        flags: [.write, .noscript],
        group: .scripting,
        since: "7.0.0",
        tips: tipsOfChanges,
        scope: .everything,
        syntax: "<library-name>",
        reportingErrors { call throws(ScriptError) in
            let name = call.arguments[2].text
            guard call.scripts.libraries[name] != nil else { throw ScriptError("Library not found") }
            call.scripts.changeLibraries { $0.remove(name) }
            call.noteChange()
            call.reply.ok()
        }
    )

    private static let flush = Command(
        "function|flush",
        "Removes all libraries.",
        arity: .atLeast(2),
        flags: [.write, .noscript],
        group: .scripting,
        since: "7.0.0",
        complexity: linear,
        tips: tipsOfChanges,
        scope: .everything,
        syntax: "[flush-type(ASYNC | SYNC)]",
        reportingErrors { call throws(ScriptError) in
            guard call.arguments.count <= 3 else { return call.replySubcommandSyntax() }
            guard call.hasValidFlushMode else { throw ScriptError("FUNCTION FLUSH only supports SYNC|ASYNC option") }
            call.scripts.removeLibraries()
            call.executor.sweepScripts()
            call.noteChange()
            call.reply.ok()
        }
    )

    private enum RestorePolicy: String { case append, replace, flush }

    private static let restore = Command(
        "function|restore",
        "Adds the libraries in a payload of FUNCTION DUMP.",
        arity: .atLeast(3),
        flags: [.write, .denyoom, .noscript],
        group: .scripting,
        since: "7.0.0",
        complexity: linear,
        tips: tipsOfChanges,
        scope: .everything,
        syntax: "<serialized-value> [policy(FLUSH | APPEND | REPLACE)]",
        reportingErrors { call throws(ScriptError) in
            guard call.arguments.count <= 4 else { return call.replySubcommandSyntax() }
            let policy =
                call.arguments.count == 3 ? .append : RestorePolicy(rawValue: call.arguments[3].text.lowercased())
            guard let policy else {
                throw ScriptError("Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.")
            }
            try add(payload: call.arguments[2], policy, call)
            call.noteChange()
            call.reply.ok()
        }
    )

    /// Adds all libraries or none.
    private static func add(payload: Bytes, _ policy: RestorePolicy, _ call: Call) throws(ScriptError) {
        let restored = try libraries(in: payload, call)
        var result = policy == .flush ? Libraries() : call.scripts.libraries
        for library in restored where result[library.name] != nil {
            guard policy == .replace else { throw ScriptError("Library \(library.name) already exists") }
            result.remove(library.name)
        }
        for library in restored { try result.insert(library) }
        call.scripts.changeLibraries { $0 = result }
    }

    private static func libraries(in payload: Bytes, _ call: Call) throws(ScriptError) -> [Program] {
        let sources: [[UInt8]]
        do {
            sources = try DumpPayload.decodeLibraries(payload, call.executor.payloadRules)
        } catch {
            let isDamaged = error == .versionOrChecksum
            throw ScriptError(isDamaged ? "DUMP payload version or checksum are wrong" : "given type is not a function")
        }
        return try sources.map { source throws(ScriptError) in try source.withBytes(call.loadLibrary) }
    }

    // MARK: Reading

    private static let dump = Command(
        "function|dump",
        "Returns all libraries as a payload for FUNCTION RESTORE.",
        arity: .exactly(2),
        flags: .noscript,
        routing: .together,
        group: .scripting,
        since: "7.0.0",
        complexity: linear,
        scope: .everything,
        reportingErrors { call throws(ScriptError) in
            DumpPayload.encode(libraries: call.scripts.librarySources).withBytes { call.reply.bulk($0) }
        }
    )

    private static let list = Command(
        "function|list",
        "Returns the libraries and their functions.",
        arity: .atLeast(2),
        flags: .noscript,
        routing: .together,
        group: .scripting,
        since: "7.0.0",
        complexity: linear,
        tips: ["nondeterministic_output_order"],
        scope: .everything,
        syntax: "[LIBRARYNAME <library-name-pattern>] [WITHCODE]",
        reportingErrors { call throws(ScriptError) in
            var (pattern, showsSource, index): (Bytes?, Bool, Int) = (nil, false, 2)
            while index < call.arguments.count {
                if !showsSource, call.arguments[index].isWord("WITHCODE") {
                    (showsSource, index) = (true, index + 1)
                } else if pattern == nil, call.arguments[index].isWord("LIBRARYNAME") {
                    guard index + 1 < call.arguments.count else {
                        throw ScriptError("library name argument was not given")
                    }
                    (pattern, index) = (call.arguments[index + 1], index + 2)
                } else {
                    throw ScriptError("Unknown argument \(call.arguments[index].text)")
                }
            }
            let libraries = call.scripts.libraries.all.filter { library in
                guard let pattern else { return true }
                return Array(library.name.utf8).withBytes { globMatches(pattern, $0, ignoringCase: true) }
            }
            call.reply.array(libraries.count)
            for library in libraries { write(library, showsSource: showsSource, to: call.reply) }
        }
    )

    private static func write(_ library: Program, showsSource: Bool, to reply: ReplyBuffer) {
        reply.map(showsSource ? 4 : 3)
        for word in ["library_name", library.name, "engine", "LUA", "functions"] { reply.bulk(word) }
        reply.array(library.entries.count)
        for function in library.entries {
            reply.map(3)
            for word in ["name", function.name, "description"] { reply.bulk(word) }
            if let description = function.description { description.withBytes { reply.bulk($0) } } else { reply.null() }
            let flags = function.flags?.names ?? []
            reply.bulk("flags")
            reply.set(flags.count)
            for flag in flags { reply.simple(flag) }
        }
        guard showsSource else { return }
        reply.bulk("library_code")
        library.source.withBytes { reply.bulk($0) }
    }

    private static let stats = Command(
        "function|stats",
        "Returns the slow function that is running, and the numbers of libraries and functions.",
        arity: .exactly(2),
        flags: [.noscript, .allowBusy],
        group: .scripting,
        since: "7.0.0",
        tips: ["nondeterministic_output", "request_policy:all_shards", "response_policy:special"],
        scope: .everything,
        reportingErrors { call throws(ScriptError) in
            let (reply, libraries) = (call.reply, call.scripts.libraries)
            let running = call.slowScripts.first { $0.kind == .functions }
            if running == nil, let busyText = call.executor.busyText { throw ScriptError(text: busyText) }
            reply.map(2)
            reply.bulk("running_script")
            if let running { write(running, at: call.executor.now, to: reply) } else { reply.null() }
            reply.bulk("engines")
            reply.map(1)
            reply.bulk("LUA")
            reply.map(2)
            reply.bulk("libraries_count")
            reply.integer(libraries.count)
            reply.bulk("functions_count")
            reply.integer(libraries.functionCount)
        }
    )

    private static func write(_ running: SlowScript, at now: Int64, to reply: ReplyBuffer) {
        reply.map(3)
        for word in ["name", running.script.name, "command"] { reply.bulk(word) }
        reply.array(running.arguments.count)
        for argument in running.arguments { argument.withBytes { reply.bulk($0) } }
        reply.bulk("duration_ms")
        reply.integer(now - running.startTime)
    }
}

extension Call {
    fileprivate func loadLibrary(_ source: Bytes) throws(ScriptError) -> Program {
        try executor.scriptRunner.loadLibrary(source, isKnown: executor.isReplaying)
    }
}
