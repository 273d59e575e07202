// Loads an RDB file from the disk, or piece by piece as it arrives from a primary.

package import ApusConfiguration
internal import ApusPersistence
package import ApusProtocol
internal import ApusSystem
internal import Glibc
internal import Synchronization

/// Thread: one, which must not be a worker.
package struct DumpLoader {
    private let storage: Storage
    /// The source of the bytes, for errors.
    private let name: String
    private let reader: RDBFileReader
    private let keys: KeyLoader

    package init(_ name: String, into keys: KeyLoader, _ storage: Storage, _ configuration: Configuration) {
        (self.name, self.keys, self.storage) = (name, keys, storage)
        reader = RDBFileReader(storage.readingRules(configuration, for: name))
    }

    /// Loads the whole file at the path `name`, if it exists.
    func loadFile() throws(LoadingFailure) {
        let file = unsafe open(name, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else {
            if errno == ENOENT { return }
            throw .system(SystemError("open \(name)"))
        }
        defer { close(file) }
        try load(file)
    }

    /// Loads an open file from its beginning.
    ///
    /// - Parameter progress: called after each part of the file.
    package func load(_ file: Int32, _ progress: () -> Void = {}) throws(LoadingFailure) {
        lseek(file, 0, SEEK_SET)
        defer { keys.waitForWorkers() }
        storage.loading.withLock { $0.totalBytes = Files.size(name) }
        while true {
            try storage.requireRunningNode()
            let count = unsafe reader.fill(atMost: 256 << 10) { unsafe read(file, $0, $1) }
            guard count >= 0 || errno == EINTR else { throw .system(SystemError("read \(name)")) }
            try passKeys(after: max(0, count))
            if count == 0 { return try finish() }
            progress()
        }
    }

    /// Loads the next piece of the file.
    package func append(_ bytes: Bytes) throws(LoadingFailure) {
        try storage.requireRunningNode()
        reader.append(bytes)
        try passKeys(after: bytes.count)
    }

    /// Checks that the file is complete, and waits until all keys are stored.
    package func finish() throws(LoadingFailure) {
        do throws(RDBFileError) {
            try reader.finish()
            try keys.finish()
        } catch {
            throw .text("\(name): \(error)")
        }
        storage.reportLoadedKeys()
    }

    private func passKeys(after byteCount: Int) throws(LoadingFailure) {
        do throws(RDBFileError) {
            while let item = try reader.next() { try keys.add(item) }
        } catch {
            throw .text("\(name): \(error)")
        }
        storage.noteLoaded(byteCount: byteCount)
    }
}
