// Keeps the node's certificates and keys, and loads them again when the settings or the files change.

internal import ApusConfiguration
package import ApusSystem
internal import CApusSystem
internal import Glibc
internal import Synchronization

/// Everything that was loaded for one set of TLS settings.
package final class Credentials: Sendable {
    let settings: TLSSettings
    package let server: TLSContext
    /// The context for outgoing connections; nil if they use `server`.
    package let client: TLSContext?
    /// The CA certificate that expires first.
    package let authority: Certificate?
    private let fileVersions: [[Int]]

    init(_ settings: TLSSettings) throws(TLSError) {
        self.settings = settings
        // The versions come first, so that a change during the loading is noticed later.
        fileVersions = settings.files.map(Self.version)
        let hasAlternative = !settings.alternative.certificateFile.isEmpty || !settings.alternative.keyFile.isEmpty
        server = try TLSContext(
            settings,
            identity: settings.server,
            alternative: hasAlternative ? settings.alternative : nil
        )
        let hasClient = !settings.client.certificateFile.isEmpty && !settings.client.keyFile.isEmpty
        client =
            hasClient || hasAlternative
            ? try TLSContext(settings, identity: hasClient ? settings.client : settings.server) : nil
        authority = settings.authorityFiles.flatMap(Certificate.all).min { $0.expiry < $1.expiry }
    }

    var isOutdated: Bool { settings.files.map(Self.version) != fileVersions }

    /// Returns numbers that change when a file is written or replaced, also behind a symbolic link.
    private static func version(of path: String) -> [Int] {
        var status = stat()
        guard unsafe stat(path, &status) == 0 else { return [] }
        return [Int(truncatingIfNeeded: status.st_ino), status.st_size, status.st_ctim.tv_sec, status.st_ctim.tv_nsec]
    }
}

extension TLSSettings {
    fileprivate var authorityFiles: [String] {
        [authorityFile] + (authorityFolder.isEmpty ? [] : Files.expand(authorityFolder + "/*"))
    }

    fileprivate var files: [String] {
        [
            server.certificateFile, server.keyFile, client.certificateFile, client.keyFile, alternative.certificateFile,
            alternative.keyFile, diffieHellmanFile,
        ]
            + authorityFiles
    }
}

/// The credentials for new connections. Thread: any.
package final class CredentialStore: Sendable {
    private struct State {
        /// The credentials are kept when TLS is switched off, because other threads may still use the old
        /// configuration.
        var credentials: Credentials?
        var isReloading = false
        /// When the files were last compared, in monotonic milliseconds.
        var checkedAt: Int64 = 0
    }

    private let state = Mutex(State())

    /// Nil until a configuration uses TLS.
    package var current: Credentials? { state.withLock { $0.credentials } }

    /// Loads the files of `settings` if TLS is used. After an error, the present credentials stay.
    func load(_ settings: TLSSettings) throws(TLSError) {
        guard settings.isUsed else { return }
        let credentials = try Credentials(settings)
        state.withLock { $0.credentials = credentials }
    }

    /// Looks for changed files on another thread, if `tls-auto-reload-interval` has passed.
    func reloadIfDue(_ settings: TLSSettings, _ lifecycle: Lifecycle, log: Log) {
        guard settings.isUsed, settings.reloadSeconds > 0 else { return }
        let now = Clock.coarseMonotonicMilliseconds()
        state.withLock { state in
            guard !state.isReloading, now - state.checkedAt >= Int64(settings.reloadSeconds) * 1000 else { return }
            state.checkedAt = now
            state.isReloading = lifecycle.start("tls-reload") { self.reload(log: log) }
        }
    }

    private func reload(log: Log) {
        defer { state.withLock { $0.isReloading = false } }
        guard let old = current, old.isOutdated else { return }
        do throws(TLSError) {
            let new = try Credentials(old.settings)
            // CONFIG SET may have loaded newer settings meanwhile.
            state.withLock { if $0.credentials === old { $0.credentials = new } }
            log.notice("TLS materials reloaded successfully")
        } catch {
            log.warning("Background TLS reload failed: \(error)")
        }
    }
}
