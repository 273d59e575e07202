// Runs the commands of an append-only file. One thread reads the file, and the first worker runs the commands.

internal import ApusCommands
package import ApusEngine
package import ApusProtocol
internal import Glibc

/// Thread: the one that reads the file, which must not be a worker. `run` belongs to the first worker.
package final class LogReplay: @unchecked Sendable {
    private let core: Core
    private let host: any StorageHost
    package let session: Session
    /// The name of the file, for errors.
    private let file: String
    private let commands = ReplyBuffer()
    private var areFromRedis = false
    private let tasks: LoadingTasks<LoadingFailure>

    private static let batchByteCount = 64 << 10

    package init(_ storage: Storage, file: String) {
        (core, host, self.file) = (storage.core, storage.host, file)
        tasks = LoadingTasks(core, limit: 4)
        session = host.makeReplaySession()
    }

    package func add(_ arguments: Arguments, isFromRedis: Bool) throws(LoadingFailure) {
        if isFromRedis != areFromRedis {
            try pass()
            areFromRedis = isFromRedis
        }
        guard arguments.count > 0, core.table.command(recordedAs: arguments) != nil else {
            let name = arguments.count > 0 ? arguments[0].text : ""
            throw .text("Unknown command '\(name)' reading the append only file \(file)")
        }
        commands.array(arguments.count)
        for index in 0..<arguments.count { commands.bulk(arguments[index]) }
        if commands.count > Self.batchByteCount { try pass() }
    }

    /// Waits until all commands have run, and discards an incomplete transaction.
    package func finish() throws(LoadingFailure) {
        try pass()
        try tasks.run(on: 0) { [self] in $0.abandon(session) }
        try tasks.finish()
    }

    /// Runs `body` on the first worker, after the commands so far.
    package func add(_ body: @escaping @Sendable (Executor) -> Void) throws(LoadingFailure) {
        try pass()
        try tasks.run(on: 0) { body($0) }
    }

    private func pass() throws(LoadingFailure) {
        guard !commands.isEmpty else { return }
        let batch = commands.unsent.array
        commands.clear()
        try tasks.run(on: 0) { [self, areFromRedis] (executor) throws(LoadingFailure) in
            try run(batch, isFromRedis: areFromRedis, executor)
        }
    }

    private func run(_ batch: [UInt8], isFromRedis: Bool, _ executor: Executor) throws(LoadingFailure) {
        executor.origin = .file
        executor.isReplayingRedis = isFromRedis
        defer { executor.origin = .client }
        try batch.withBytes { (commands) throws(LoadingFailure) in
            var offset = 0
            while offset < commands.count {
                let errorCount = executor.errorCount
                let (consumed, interruption) = executor.run(session, commands[offset..<commands.count])
                if executor.errorCount > errorCount { host.replayDidFail(executor) }
                executor.reply.clear()
                offset += consumed
                switch interruption {
                case .closes: throw .text("\(file): a command was refused")
                // Another worker has locked the partition, for example to maintain it.
                case .postponed(.busy) where !executor.settings.hasColdValues: continue
                case .postponed(.busy), .postponed(.disk):
                    guard !executor.host.hasEnded else { throw .text("\(file): the node has ended") }
                    if consumed == 0 { usleep(50) }
                default: guard consumed > 0 else { throw .text("\(file): a command cannot run while data are loaded") }
                }
            }
        }
    }
}
