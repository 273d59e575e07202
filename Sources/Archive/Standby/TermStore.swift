// Reads and writes the terms of one archive.
//
// Each term is an object in the folder `terms`: a flag for `isOwn`, and then the term. A list costs as much as twelve
// reads. So a writer also replaces the object `term`, and a reader lists the folder only when that object has changed.

internal import ApusAdmin
internal import ApusArchive
internal import ApusConfiguration
internal import ApusFeed
internal import ApusProtocol
internal import ApusSystem

/// Thread: the standby's.
final class TermStore {
    private static let hintName = "term"
    /// A writer may crash between its two objects.
    private static let listMilliseconds: Int64 = 60_000
    /// A store that hangs costs a timeout at each request. Then the thread neither applies batches nor takes orders.
    private static let restMilliseconds: Int64 = 120_000
    /// A request that fails after so long has run into a timeout.
    private static let hangMilliseconds: Int64 = 5000

    private var hang: (error: any Error, steadyEnd: Int64)?
    private let settings: () -> ArchiveSettings
    private var opened: (settings: ArchiveSettings, store: any ObjectStore)?
    private var known: (hint: [UInt8]?, leadership: Leadership, steadyTime: Int64)?

    /// - Parameter settings: they may change at any time. With an empty URL, there is no archive.
    init(_ settings: @escaping () -> ArchiveSettings) { self.settings = settings }

    /// The error of the last request, if that has run into a timeout.
    var recentHang: (any Error)? { hang.flatMap { Clock.steadyMilliseconds() < $0.steadyEnd ? $0.error : nil } }

    /// Runs requests to this store, and notes whether it hangs.
    func watching<Value>(_ requests: () throws -> Value) throws -> Value {
        let (start, result) = (Clock.steadyMilliseconds(), Result(catching: requests))
        let end = Clock.steadyMilliseconds()
        hang = nil
        if case .failure(let error) = result, !(error is FeedBreak), end - start > Self.hangMilliseconds {
            hang = (error, end + Self.restMilliseconds)
        }
        return try result.get()
    }

    /// Returns nil if there is none yet.
    func archive() throws -> Archive? { try withStore { try Archive($0, Envelope(keyFile: $1.encryptionKeyFile)) } }

    /// - Parameter isUrgent: false repeats the error of a store that has just hung, without a request.
    func leadership(isUrgent: Bool = false) throws -> Leadership {
        if !isUrgent, let recentHang { throw recentHang }
        let (hint, now) = (
            try withStore { store, _ in try store.get(Self.hintName)?.array }, Clock.steadyMilliseconds()
        )
        if let known, known.hint == hint, now - known.steadyTime < Self.listMilliseconds { return known.leadership }
        guard let archive = try archive() else { return Leadership() }
        var (names, entries) = ([String](), [Leadership.Entry]())
        try archive.store.list("terms") { name in
            names.append(name)
            return true
        }
        for name in names.reversed() {
            let entry = try archive.findRenewable(name) { bytes in
                var reader = WireReader(bytes)
                let isOwn = try reader.flag()
                return Leadership.Entry(term: try Term(from: &reader), isOwn: isOwn)
            }
            guard let entry else { continue }
            if entries.contains(where: { $0.term.isClaim && $0.term.number > entry.term.number }) { break }
            entries.append(entry)
        }
        let leadership = Leadership(archiveID: archive.id, entries)
        known = (hint, leadership, now)
        return leadership
    }

    /// The claim by which the side of this archive leads. A promotion of version 1.3 ends it with only a fence.
    func ownClaim() throws -> Term? { try leadership().ownClaim.flatMap { try fence()?.hasTerm == false ? nil : $0 } }

    /// The result of the last `leadership`, which costs no request.
    var lastLeadership: Leadership? { known?.leadership }

    func write(_ term: Term, isOwn: Bool) throws {
        guard let archive = try archive() else { throw ArchiveError("\(settings().url) has no archive.") }
        known = nil
        try archive.write(Blob([isOwn ? 1 : 0] + term.encoded), as: term.name)
        try archive.write(Blob(Array(UInt64.random(in: 0 ... .max).hexText.utf8)), as: Self.hintName)
    }

    func fence() throws -> Fence? {
        guard try withStore({ store, _ in try store.get(Fence.name) }) != nil else { return nil }
        return try archive()?.findRenewable(Fence.name) { try Fence($0) }
    }

    /// Removes the fence of an earlier promotion, which would stop a new shard that has no record.
    func removeFence() throws { if try fence() != nil { try withStore { store, _ in try store.remove(Fence.name) } } }

    /// After a failure, the store is opened again, because its keys may have changed.
    private func withStore<Value>(_ body: (any ObjectStore, ArchiveSettings) throws -> Value?) throws -> Value? {
        let settings = settings()
        if opened?.settings != settings { (opened, known) = (nil, nil) }
        guard !settings.url.isEmpty else { return nil }
        return try watching {
            let store = try opened.take()?.store ?? settings.openStore(attemptCount: 1)
            let value = try body(store, settings)
            opened = (settings, store)
            return value
        }
    }
}

extension ArchiveSettings {
    /// The words with which `apus archive` opens this archive.
    var toolWords: String {
        let options = [
            ("endpoint", endpoint), ("region", region), ("credentials-file", credentialsFile),
            ("encryption-key-file", encryptionKeyFile),
        ]
        return ([url] + options.filter { !$1.isEmpty }.flatMap { ["--\($0)", $1] }).map(shellWord).joined(
            separator: " "
        )
    }
}
