// The work that `ArchiveState` hands out. A job waits for the store, but uses no clock, thread or file of its own.

package import ApusArchive
package import ApusConfiguration

/// The store and the spool of a node. Thread: any. All calls may block.
package protocol ArchiveSite {
    /// The path of the file `adopt`, for messages.
    var consentPath: String { get }
    var hasConsent: Bool { get }
    /// The logical time from which the consent holds; nil if it holds from the end of the archive.
    var consentedTime: Int64? { get }
    /// A copy of the spool has another inode.
    var spoolInode: UInt64 { get }
    /// Whether the node stops, so that long jobs should end.
    var hasEnded: Bool { get }

    func open(_ settings: ArchiveSettings) throws -> (store: any ObjectStore, envelope: Envelope)
    /// Returns nil if the file is lost.
    func content(of name: ObjectName) throws -> Blob?
    func remove(_ name: ObjectName)
    func loadIdentity() -> [String: String]
    func save(identity: [String: String]) throws
    func removeConsent()
    func randomName() -> String
}

package enum StoreJob: Sendable {
    /// Each lane runs one job at a time, so that no slow kind of work delays another.
    package enum Lane: Int, CaseIterable, Sendable { case log, base, audit, survey }

    package enum Outcome: Sendable {
        /// Nil if there is no archive yet, and nothing to upload.
        case admitted(ArchiveAdmission.Result?)
        case watched(RivalWatch)
        case tookOver(ObjectName)
        case rejoined
        case uploaded(ObjectName, byteCount: Int)
        case discarded(ObjectName)
        /// The object's file is missing in the spool, or has another size.
        case lost(ObjectName)
        case audited(Audit.Result)
        case surveyed(StoreSurvey.Result)
        case failed(String)
    }

    case admit(ArchiveAdmission)
    case watch(RivalWatch, waiting: [ObjectName], Archive)
    case takeOver(ObjectName, owner: String, Archive)
    /// The node follows the rightful writer, so the node is no copy of that writer.
    case rejoin
    case upload(ObjectName, Archive)
    case discard(ObjectName)
    case audit(Audit)
    case survey(StoreSurvey)

    package var lane: Lane {
        switch self {
        case .admit, .watch, .takeOver, .rejoin: .log
        case .upload(let name, _), .discard(let name): name.isOfBase ? .base : .log
        case .audit: .audit
        case .survey: .survey
        }
    }

    package func run(at site: some ArchiveSite) -> ArchiveEvent {
        do { return .finished(lane, try outcome(at: site)) } catch { return .finished(lane, .failed("\(error)")) }
    }

    private func outcome(at site: some ArchiveSite) throws -> Outcome {
        switch self {
        case .admit(let admission): return .admitted(try admission.run(at: site))
        case .audit(let audit): return .audited(try audit.run(at: site))
        case .survey(let survey): return .surveyed(try survey.run(at: site))
        case .watch(var watch, let waiting, let archive):
            try watch.look(into: archive, waiting: waiting, from: site)
            return .watched(watch)
        case .takeOver(let name, let owner, let archive):
            try archive.write(owner, as: "\(name)")
            return .tookOver(name)
        case .rejoin:
            try WriterIdentity.setCopy(false, at: site)
            return .rejoined
        case .discard(let name):
            site.remove(name)
            return .discarded(name)
        case .upload(let name, let archive):
            // Only bytes of the log or of a base are missed at once. The audit finds whether other objects were needed.
            var outcome = name.range?.isEmpty == false || name.isOfBase ? Outcome.lost(name) : .discarded(name)
            if let content = try site.content(of: name), name.range?.count ?? content.byteCount == content.byteCount {
                outcome = .uploaded(name, byteCount: try archive.write(content, as: "\(name)"))
            }
            site.remove(name)
            return outcome
        }
    }
}

extension ArchiveSite {
    func refusal(_ reason: String) -> ArchiveError {
        ArchiveError(
            "\(reason) To keep this node apart, give it an archive-url of its own. If it already has the data with "
                + "which the archive must go on, create the file \(consentPath)."
        )
    }
}

extension Archive {
    func write(_ text: String, as name: String) throws { try write(Blob(Array(text.utf8)), as: name) }
}

extension ArchiveSettings {
    /// While all is well, each object arrives within so many milliseconds of its time.
    var arrivalMilliseconds: Int64 { 2 * intervalMilliseconds + 60_000 }
}
