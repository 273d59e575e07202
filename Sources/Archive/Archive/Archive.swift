// Reads and writes the objects of one archive. docs/internals/archive.md describes the whole.

internal import ApusConfiguration
package import ApusProtocol

package struct Archive: Sendable {
    /// The first object. Its envelope has the id that all others must have, and its content is the first owner.
    package static let rootName = "archive"

    package let id: UInt64
    /// Nil if the first object is lost.
    package let firstOwner: String?
    package let store: any ObjectStore
    /// A reader keeps about so many bytes of objects ready.
    package var readAheadByteLimit = Int.max
    private let envelope: Envelope

    /// Returns nil if the store has no archive. If the first object is lost or damaged, another one gives the id.
    package init?(_ store: any ObjectStore, _ envelope: Envelope) throws {
        var fault: ArchiveError?
        func open(_ name: String) throws -> (content: Blob, archiveID: UInt64)? {
            do { return try store.get(name).map { try envelope.open($0, named: name) } } catch let error as ArchiveError
                where error.badObject != nil
            {
                fault = fault ?? error
                return nil
            }
        }
        let root = try open(Self.rootName)
        var id = try (root ?? open(AuditReport.name))?.archiveID
        for folder in ["writers", "notes"] where id == nil {
            var last = [String]()[...]
            try store.list(folder) { name in
                last = last.suffix(7) + [name]
                return true
            }
            for name in last.reversed() where id == nil { id = try open(name)?.archiveID }
        }
        guard let id else {
            if let fault { throw fault }
            return nil
        }
        (self.id, firstOwner, self.store, self.envelope) = (id, root?.content.array.text, store, envelope)
    }

    /// Writes the first object, unless another node is faster. The id follows from the arguments, so the primaries of one
    /// cluster agree on it even if the store ignores the condition.
    package static func create(in store: any ObjectStore, _ envelope: Envelope, owner: String, url: String) throws {
        let seed = Array("\(owner) \(url.split(separator: "/").joined(separator: "/"))".utf8)
        let id = seed.withBytes { CRC64.checksum(of: $0) } | 1
        let root = try Array(owner.utf8).withBytes { try envelope.seal($0, named: rootName, archiveID: id) }
        try store.put(rootName, root, replaces: false)
    }

    /// Returns the size of the object.
    @discardableResult
    package func write(_ content: Blob, as name: String) throws -> Int {
        let object = try content.withBytes { try envelope.seal($0, named: name, archiveID: id) }
        try store.put(name, object, replaces: true)
        return object.byteCount
    }

    /// Returns nil if there is no such object.
    package func find(_ name: String) throws -> Blob? {
        guard let (content, archiveID) = try store.get(name).map({ try envelope.open($0, named: name) }) else {
            return nil
        }
        guard archiveID == id else {
            throw ArchiveError("The object \(name) is foreign: it belongs to another archive.", badObject: name)
        }
        return content
    }

    /// Reads an object that nodes write again and again, so that a bad one counts as missing.
    package func findRenewable<Value>(_ name: String, _ decode: (Bytes) throws -> Value) throws -> Value? {
        do {
            return try find(name)?.withBytes(decode)
        } catch let error where error is MalformedMessage || (error as? ArchiveError)?.badObject != nil {
            return nil
        }
    }

    package func report() throws -> AuditReport? { try findRenewable(AuditReport.name) { try AuditReport($0) } }
    package func inventory() throws -> Inventory? { try findRenewable(Inventory.name) { try Inventory($0) } }

    package func read(_ name: ObjectName) throws -> Blob {
        guard let content = try find("\(name)") else {
            throw ArchiveError("The object \(name) is missing.", badObject: "\(name)")
        }
        guard name.range?.count ?? content.byteCount == content.byteCount else {
            throw ArchiveError("The object \(name) is damaged: it has the wrong size.", badObject: "\(name)")
        }
        return content
    }
}
