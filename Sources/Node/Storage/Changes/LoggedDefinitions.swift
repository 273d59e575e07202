// Notes the indexes of a cluster in the append-only file, although they are kept in nodes.conf.shared. So a file that
// was cut back shows which indexes its keys had. Each record is the argument of a PING.

internal import ApusCommands
package import ApusCoordination
package import ApusEngine
internal import ApusKeyspace
internal import ApusLogFormat
internal import ApusPersistence
internal import ApusProtocol
internal import Synchronization

/// Thread: any.
package final class LoggedDefinitions: Sendable {
    package static let recordName = LogRecord.definitionsName

    private let loaded = Mutex(SharedTable())
    /// The entries in the present part of the file.
    private let written = Mutex<(part: AOFManifest.Part?, digest: UInt64, table: SharedTable)>((nil, 0, SharedTable()))

    func follow(_ record: LogRecord?) {
        guard case .definitions(let file) = record, let table = SharedTable(file: file) else { return }
        loaded.withLock { _ = $0.merge(table.entries) }
    }

    /// Returns the indexes of the loaded file that the node has changed or removed after the end of that file.
    package func takeUndone(by saved: SharedTable) -> [SharedEntry] {
        loaded.withLock { exchange(&$0, with: SharedTable()) }.entries.filter { logged in
            logged.value != nil
                && saved[logged.key].map { $0.version > logged.version && $0.value != logged.value } == true
        }
    }

    /// Logs the entries that the file lacks. Thread: the first worker's.
    package func record(_ table: SharedTable, in storage: Storage, _ executor: Executor) {
        guard storage.appendOnlyFile.status.withLock({ $0.isOn }) else { return }
        let part = storage.appendOnlyFile.manifest.withLock { $0.increments.last }
        var news = SharedTable()
        written.withLock { written in
            guard written.part != part || written.digest != table.digest else { return }
            // A name that begins with a zero is no index.
            let changed = written.part == part ? table.entries(since: written.digest) : nil
            let indexes = (changed ?? table.entries).filter { $0.key.kind == .definition && $0.key.name.first != 0 }
            _ = news.merge(indexes.filter { written.part != part || written.table[$0.key] != $0 })
            written = (part, table.digest, table)
        }
        guard !news.isEmpty else { return }
        let effects = Effects()
        (Self.recordName.utf8 + news.file).withBytes { effects.addForFile(record: $0) }
        executor.withPartitions(.only(0)) { storage.changeLog.record(effects) }
    }
}
