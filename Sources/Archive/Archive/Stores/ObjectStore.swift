// A folder or a bucket, as the archive needs it.

package import ApusConfiguration

/// A name has at most one slash. Thread: any, and several at once. All calls block.
package protocol ObjectStore: Sendable {
    /// Returns false if the object exists and must not be replaced. A reader never sees a part of an object.
    @discardableResult
    func put(_ name: String, _ object: Blob, replaces: Bool) throws -> Bool
    /// Returns nil if there is no such object.
    func get(_ name: String) throws -> Blob?
    /// Calls `visit` with the names in a folder, in the order of their bytes, until it returns false.
    ///
    /// - Parameter after: a full name such as `log/0017`, or empty. Only greater names are visited.
    func list(_ folder: String, after: String, _ visit: (String) throws -> Bool) throws
    /// An object that the store has locked stays, and that is no failure. A later call removes it.
    func remove(_ name: String) throws
}

extension ObjectStore {
    package func list(_ folder: String, _ visit: (String) throws -> Bool) throws { try list(folder, after: "", visit) }
}

extension ArchiveSettings {
    /// - Parameter attemptCount: how often a request is sent if it fails in a way that may pass.
    package func openStore(attemptCount: Int) throws -> any ObjectStore {
        switch ArchiveLocation(url) {
        case .folder(let path): FolderStore(root: path)
        case .bucket(let bucket, let prefix):
            try S3Store(bucket: bucket, prefix: prefix, self, attemptCount: attemptCount)
        case nil: throw ArchiveError("The URL is invalid: \(ArchiveLocation.syntax).")
        }
    }
}
