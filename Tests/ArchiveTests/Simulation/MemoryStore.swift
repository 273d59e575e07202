// A bucket in memory, and one node's way to it.

import ApusArchiveRules
import ApusConfiguration

@testable import ApusArchive

final class Bucket {
    var objects: [String: (bytes: [UInt8], writtenAt: Int64)] = [:]
    var now: Int64 = 0
    /// That of its lifecycle rule, in milliseconds.
    var lifetime: Int64 = 600_000
    var isDown = false
    /// Objects with this prefix vanish at once, as if no node wrote them.
    var ignoredPrefix: String?
    var (requestCount, listedCount) = (0, 0)
}

/// It ignores conditions.
final class MemoryStore: ObjectStore, @unchecked Sendable {
    let bucket: Bucket
    var isCutOff = false
    /// The node starts together with others, and sees nothing of them before its own first upload.
    var isRacing = false

    init(_ bucket: Bucket) { self.bucket = bucket }

    func put(_ name: String, _ object: Blob, replaces: Bool) throws -> Bool {
        try request()
        isRacing = false
        if bucket.ignoredPrefix.map(name.hasPrefix) != true { bucket.objects[name] = (object.array, bucket.now) }
        return true
    }

    func get(_ name: String) throws -> Blob? {
        try request()
        return isRacing ? nil : try bucket.objects[name].map { try Blob($0.bytes) }
    }

    func list(_ folder: String, after: String, _ visit: (String) throws -> Bool) throws {
        try request()
        let start = max(after, folder + "/")
        for name in bucket.objects.keys.filter({ $0 > start && $0.hasPrefix(folder) }).sorted() where !isRacing {
            bucket.listedCount += 1
            guard try visit(name) else { return }
        }
    }

    func remove(_ name: String) throws {
        try request()
        bucket.objects[name] = nil
    }

    private func request() throws {
        bucket.requestCount += 1
        if bucket.isDown || isCutOff { throw ArchiveError("The store is down.") }
    }
}

/// The spool of a node, which outlasts its restarts.
final class MemorySite: ArchiveSite {
    let store: MemoryStore
    let (consentPath, hasEnded) = ("adopt", false)
    let spoolInode: UInt64
    var hasConsent = false
    var consentedTime: Int64?
    var files: [(name: ObjectName, bytes: [UInt8])] = []
    var identity: [String: String] = [:]
    private var nameCount = 0

    init(_ bucket: Bucket, inode: UInt64) { (store, spoolInode) = (MemoryStore(bucket), inode) }

    func open(_ settings: ArchiveSettings) throws -> (store: any ObjectStore, envelope: Envelope) {
        (store, try Envelope(keyFile: ""))
    }
    func content(of name: ObjectName) throws -> Blob? { try files.first { $0.name == name }.map { try Blob($0.bytes) } }
    func remove(_ name: ObjectName) { files.removeAll { $0.name == name } }
    func loadIdentity() -> [String: String] { identity }
    func save(identity: [String: String]) { self.identity = identity }
    func removeConsent() { hasConsent = false }

    func randomName() -> String {
        nameCount += 1
        return "\(spoolInode)x\(nameCount)"
    }
}
