// The subcommands of DEBUG about persistence. They reload the data without a restart, switch off checksum validation,
// and delay writes to the append-only file.

internal import ApusArchiver
internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusServer
internal import ApusStorage
internal import ApusSystem
internal import Synchronization

extension DebugCommands {
    /// These flags forbid a command while data are being loaded, because only one load can run at a time.
    private static let loadingFlags: CommandFlags = [
        .admin, .noscript, .stale, .protected, .noMulti, .noAsyncLoading,
    ]

    static let reload = Command(
        "debug reload",
        "Saves all data to the RDB file and loads them again.",
        arity: .atLeast(2),
        flags: loadingFlags,
        routing: .shards(.agreement),
        group: .server,
        since: "1.0.0",
        scope: .allValues,
        syntax: "[MERGE] [NOFLUSH] [NOSAVE]"
    ) { call throws(CommandError) in
        var (flushes, saves) = (true, true)
        for index in 2..<call.arguments.count {
            if call.arguments[index].isWord("NOSAVE") {
                saves = false
            } else if call.arguments[index].isWord("NOFLUSH") {
                flushes = false
            } else if !call.arguments[index].isWord("MERGE") {
                throw .text("ERR DEBUG RELOAD only supports the MERGE, NOFLUSH and NOSAVE options.")
            }
        }
        let (node, configuration) = (call.node, call.configuration)
        do throws(SystemError) {
            if saves { try node.storage.saver.saveNow(configuration, call.executor) }
        } catch {
            node.log.warning("DEBUG RELOAD has failed: \(error)")
            throw .text("ERR Error trying to save the DB, check server logs.")
        }
        load(call, flushes: flushes, isSaved: saves, failure: "Error trying to load the RDB dump, check server logs.") {
            (storage) throws(LoadingFailure) in try storage.loadDump(configuration)
        }
    }

    static let loadLog = Command(
        "debug loadaof",
        "Loads all data again from the append-only file.",
        arity: .exactly(2),
        flags: loadingFlags,
        routing: .shards(.agreement),
        group: .server,
        since: "1.0.0",
        scope: .allValues
    ) { call throws(CommandError) in
        let configuration = call.configuration
        // The change log gets neither the removal of the present data nor the replayed commands.
        call.node.storage.changeLog.noteUnloggedChange()
        // The replayed commands must not be appended to the append-only file again.
        call.node.storage.changeLog.recordToFile(false, call.executor)
        load(call, flushes: true, isSaved: false, failure: "Error trying to load the AOF files, check server logs.") {
            (storage) throws(LoadingFailure) in try storage.reloadAppendOnlyFile(configuration)
        }
    }

    /// Loads data on a thread of its own, and replies at the end.
    ///
    /// - Parameter flushes: whether the present data are removed first.
    /// - Parameter isSaved: whether the file has the present data.
    private static func load(
        _ call: Call,
        flushes: Bool,
        isSaved: Bool,
        failure: String,
        _ body: @escaping @Sendable (Storage) throws(LoadingFailure) -> Void
    ) {
        let (node, ticket) = (call.node, call.leaveGap(pausesTransaction: true))
        let isPrepared = Semaphore()
        let isStarted = node.lifecycle.start("loading") {
            isPrepared.wait()
            var (reply, isUnchanged) = ("+OK\r\n", false)
            do throws(LoadingFailure) {
                try body(node.storage)
                // The log has no DEL for the expired keys that were left out.
                isUnchanged = isSaved && node.storage.loading.withLock { $0.keys.expiredCount == 0 }
            } catch {
                node.log.warning("\(error)")
                reply = "-ERR \(failure)\r\n"
            }
            if !isUnchanged { node.storage.changeLog.noteReload() }
            node.storage.endLoading()
            node.core.post(.perform { node.archiver.adopt($0.worker.configuration, $0) }, to: 0)
            node.core.post(.answer(ticket, Array(reply.utf8)), to: ticket.worker)
        }
        guard isStarted else {
            return node.core.post(.answer(ticket, Array("-ERR \(Thread.refusalReason)\r\n".utf8)), to: ticket.worker)
        }
        call.executor.abortSnapshot()
        node.storage.beginLoading(call.executor)
        if flushes {
            for keyspace in call.keyspaces { keyspace.flushAll(lazily: false) }
            node.core.scripts.removeLibraries()
            call.executor.tellFeatures(.emptied)
        }
        isPrepared.signal()
    }

    static let skipChecksums = Command(
        "debug set-skip-checksum-validation",
        "Sets whether the checksums of RDB files and DUMP payloads are ignored.",
        arity: .exactly(3),
        flags: flags,
        group: .server,
        since: "7.0.0",
        scope: .nothing,
        syntax: "<flag:integer>"
    ) { call throws(CommandError) in
        call.node.storage.skipsChecksums.store(try call.integer(2) != 0, ordering: .relaxed)
        call.askWorkers {
            $0.executor.readingRules = $0.node.storage.readingRules($0.configuration)
        } _: { _, reply in
            reply.ok()
        }
    }

    static let flushSleep = Command(
        "debug aof-flush-sleep",
        "Delays each write to the append-only file by a number of microseconds.",
        arity: .exactly(3),
        flags: flags,
        group: .server,
        since: "7.0.0",
        scope: .nothing,
        syntax: "<microseconds:integer>"
    ) { call throws(CommandError) in
        let delay = try call.integer(2, in: 0...Int64(UInt32.max))
        call.node.storage.appendOnlyFile.flushDelay.store(delay, ordering: .relaxed)
        call.reply.ok()
    }
}
