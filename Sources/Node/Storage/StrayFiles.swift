// Keeps the data files that a node would misuse or overwrite, because it has lost another of its files.
//
// They may be the only copy of a shard. So the start moves them into a folder `set-aside-<Unix seconds>` in `dir`, before
// it saves nodes.conf or loads anything. A start that is interrupted here finds the same state again.

package import ApusConfiguration
internal import ApusLogFormat
package import ApusPersistence
internal import ApusProtocol
package import ApusSystem
internal import Glibc

/// The caller must have its ports, and in a cluster the lock of nodes.conf.
package struct StrayFiles {
    package struct Failure: Error { package let text: String }

    private static let folderPrefix = "set-aside-"
    private static let manifestAdvice =
        "Write it with the line `file NAME seq 1 type b` for the newest base, and `file NAME seq NUMBER type i` for each "
        + "increment since then, the oldest first."

    private let configuration: Configuration
    private let rules: RDBReadingRules
    private let log: Log
    private var logFolder: String { AppendOnlyFile.folder(configuration) }
    private var manifestPath: String { "\(logFolder)/\(AOFManifest.name(for: configuration.appendFileName))" }
    private var sharedPath: String { SharedStateFile(configuration).path }
    private var notePath: String { SyncedEnd.path(of: configuration.appendFileName, in: logFolder) }
    private var logParts: [String] { logFiles.filter { !$0.hasSuffix(".manifest") } }

    /// One rename moves a folder that no other server uses, so no crash leaves half of it.
    private var wholeLog: [String] { logFiles.count == names(in: logFolder).count ? [logFolder] : logFiles }

    /// The files in `logFolder`, without those of other servers, which have manifests of their own.
    private var logFiles: [String] {
        let (all, name) = (names(in: logFolder), configuration.appendFileName)
        let others = all.filter { $0.hasSuffix(".manifest") && $0 != AOFManifest.name(for: name) }.map {
            $0.dropLast(".manifest".count)
        }
        func isPart(_ file: String, of name: Substring) -> Bool {
            file == name
                || file.hasPrefix(name + ".") && [0, 2].contains(file.dropFirst(name.count + 1).count { $0 == "." })
        }
        return all.filter { file in !others.contains { isPart(file, of: $0) } }.map { "\(logFolder)/\($0)" }
    }

    package init(_ configuration: Configuration, _ rules: RDBReadingRules, _ log: Log) {
        (self.configuration, self.rules, self.log) = (configuration, rules, log)
    }

    /// For a node without nodes.conf. If it has seeds, their cluster may own the slots of its keys.
    package func keepDataWithoutIdentity() throws(Failure) {
        let files = [configuration.dumpPath, "\(configuration.directory)/\(configuration.appendFileName)"]
        guard !configuration.clusterSeeds.isEmpty, (files + logParts).contains(where: mayHaveKeys) else { return }
        let folder = try setAside([sharedPath] + files + wholeLog)
        log.warning(
            "This node has data files, but \(configuration.clusterConfigFile) is missing or empty, and the cluster of its "
                + "seeds may own their slots. It has moved the files to \(folder), and starts as a new, empty node."
        )
    }

    /// For a node with nodes.conf. If nodes.conf.shared is lost, so is a shared `appendonly yes`. The node would not load
    /// its append-only file, and would replace that file when the members have sent the setting again.
    package func keepUnusedLog() throws(Failure) {
        let dumpTime = Files.modificationTime(configuration.dumpPath) ?? .min
        guard !configuration.isAppendOnly, configuration.isBusAuthenticated, Files.size(sharedPath) <= 0,
            logParts.contains(where: { Files.modificationTime($0) ?? .min > dumpTime }),
            logParts.contains(where: mayHaveKeys)
        else { return }
        let folder = try setAside(wholeLog)
        log.warning(
            "The append-only file has the newest data of this node, but appendonly is off, and \(sharedPath) is missing. "
                + "The node has moved that file to \(folder), and starts without it."
        )
    }

    /// For a node with nodes.conf. Without its manifest, it would begin a new append-only file, from its RDB file if it has one.
    ///
    /// - Parameter archivedAt: when the node has last added to its archive, in Unix milliseconds; nil without one.
    package func requireLog(hasManifest: Bool, archivedAt: Int64?) throws(Failure) {
        guard configuration.isAppendOnly, !hasManifest else { return }
        let dumpTime = Files.modificationTime(configuration.dumpPath)
        // A first start that was interrupted leaves a base with the keys of the RDB file.
        let parts = logParts.filter {
            $0.hasPrefix("\(logFolder)/\(configuration.appendFileName).")
                && (dumpTime == nil || $0.hasSuffix(".incr.aof"))
        }
        guard
            Files.size("\(configuration.directory)/\(configuration.appendFileName)") > 0
                || !parts.contains(where: mayHaveKeys)
        else {
            throw Failure(
                text: "\(logFolder) has data, but \(manifestPath) is missing or empty. \(Self.manifestAdvice) "
                    + "If a replica has taken over, or the archive has the data, you can move the folder away instead."
            )
        }
        // A file that an operator has just put here is newer than the archive.
        guard let dumpTime, let archivedAt, dumpTime < archivedAt, isBesideLog(configuration.dumpPath) else { return }
        let folder = try setAside([configuration.dumpPath])
        log.warning(
            "The append-only file is missing, and the archive has newer data than the RDB file. The node has moved that "
                + "file to \(folder), and starts without it."
        )
    }

    /// Without its manifest, a new append-only file would overwrite the parts of the former one.
    package func keepPartsWithoutManifest() throws(Failure) {
        guard Files.size(manifestPath) <= 0 else { return }
        // Other servers may use the same folder with another `appendfilename`.
        let prefix = "\(logFolder)/\(configuration.appendFileName)."
        let parts = logParts.filter { $0.hasPrefix(prefix) && $0.dropFirst(prefix.count).count { $0 == "." } == 2 }
        guard parts.contains(where: mayHaveKeys) else { return }
        let folder = try setAside(parts) + "/" + configuration.appendFolderName
        log.warning(
            "\(logFolder) has data, but \(manifestPath) is missing or empty. The server has moved the parts to \(folder), "
                + "and starts without them. To load them there, give them a manifest. \(Self.manifestAdvice)"
        )
    }

    /// Whether the files that the node would load lack changes that it has synced. No crash causes that.
    package var lacksSyncedChanges: Bool {
        guard configuration.isAppendOnly, let end = SyncedEnd(at: notePath) else { return false }
        if let text = Files.read(manifestPath), !text.isEmpty {
            return (try? text.withBytes { try AOFManifest(parsing: $0) }).map { end.isBeyond($0, in: logFolder) }
                == true
        }
        // A file that an operator has just put here is newer than the note.
        let noteTime = Files.modificationTime(notePath) ?? .min
        return Files.size("\(configuration.directory)/\(configuration.appendFileName)") <= 0
            && Files.modificationTime(configuration.dumpPath) ?? .max < noteTime
            && (configuration.archive.url.isEmpty || isBesideLog(configuration.dumpPath))
    }

    /// For a node whose archive has later data. A recovery could not tell the outdated keys from those that clients write.
    ///
    /// - Parameter consentPath: the file with which an operator chooses the data of this node.
    package func keepOutdatedData(consentPath: String) throws(Failure) {
        let files = [configuration.dumpPath, "\(configuration.directory)/\(configuration.appendFileName)"]
        guard (files + logParts).contains(where: { !$0.hasSuffix("/") && Files.modificationTime($0) != nil }) else {
            return
        }
        let folder = try setAside(files + wholeLog)
        log.warning(
            "The data files of this node are cut or old, and the archive has later data. The node has moved them to "
                + "\(folder), and starts without them. To go on with these files instead, stop the node, move them back, "
                + "and create the file \(consentPath)."
        )
    }

    /// Logs the remedy for each folder that this or an earlier start has made, and returns these folders.
    package func reportKeptData() -> [String] {
        let folders = names(in: configuration.directory).filter { $0.hasPrefix(Self.folderPrefix) }
            .map { "\(configuration.directory)/\($0)" }.filter(Files.isFolder)
        for folder in folders {
            let hasLog =
                Files.isFolder("\(folder)/\(configuration.appendFolderName)")
                || Files.size("\(folder)/\(configuration.appendFileName)") > 0
            let names = [
                ("dbfilename", \Configuration.dumpFileName), ("appenddirname", \.appendFolderName),
                ("appendfilename", \.appendFileName),
            ].filter { configuration[keyPath: $1] != Configuration()[keyPath: $1] }
            let options =
                (hasLog ? " --appendonly yes" : "") + names.map { " --\($0) \(configuration[keyPath: $1])" }.joined()
            log.warning(
                "\(folder) has data files that this node has set aside. If the cluster has their keys, delete the folder. "
                    + "If their slots are down, run `apus cluster recover`, with --without-data if there is no archive. "
                    + "If keys are missing then, start `apus server --dir \(folder) --port PORT\(options)`, and run "
                    + "`apus cluster import PORT --node NODE --until-idle`. This node forms no new cluster until you "
                    + "move the folder out of \(configuration.directory) and restart it."
            )
        }
        return folders
    }

    private func names(in folder: String) -> [String] {
        var names: [String] = []
        try? Files.forEachName(in: folder) { names.append($0) }
        return names.sorted()
    }

    /// A damaged file counts, too.
    private func mayHaveKeys(_ path: String) -> Bool { scan(path) { _ in } }

    private func isBesideLog(_ path: String) -> Bool {
        var isFound = false
        _ = scan(path) { isFound = isFound || $0 == DumpHeader.besideLog }
        return isFound
    }

    /// Reads an RDB file or a part of the append-only file up to its first key or change. Returns whether it may have one.
    private func scan(_ path: String, onFact: (_ name: String) -> Void) -> Bool {
        guard Files.size(path) > 0, !Files.isFolder(path) else { return false }
        let file = unsafe open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return true }
        defer { close(file) }
        let reader = AOFReader(rules)
        do {
            while true {
                let count = unsafe reader.fill(atMost: 64 << 10) { unsafe read(file, $0, $1) }
                guard count > 0 else { return try count < 0 || reader.finish() != .complete }
                while let item = try reader.next() {
                    switch item {
                    case .preamble(.fact(let name, _)): onFact(name.text)
                    case .preamble(.key): return true
                    case .command(let words) where LogVerb(words[0]) == .change: return true
                    default: continue
                    }
                }
            }
        } catch {
            return true
        }
    }

    /// Moves those of the paths that exist into a new folder, and returns that folder.
    private func setAside(_ paths: [String]) throws(Failure) -> String {
        var number = Clock.unixMilliseconds() / 1000
        var folder: String { "\(configuration.directory)/\(Self.folderPrefix)\(number)" }
        while Files.isFolder(folder) { number += 1 }
        let newLogFolder = "\(folder)/\(configuration.appendFolderName)"
        do throws(SystemError) {
            try Files.makeFolder(folder)
            // Without a `dbfilename`, the path of the RDB file is that of `dir`.
            for path in paths where !path.hasSuffix("/") && Files.modificationTime(path) != nil {
                let place = path.hasPrefix(logFolder + "/") ? newLogFolder : folder
                if !Files.isFolder(place) { try Files.makeFolder(place) }
                let target = "\(place)/\(path.split(separator: "/").last ?? "")"
                if path == sharedPath {
                    // It lies beside nodes.conf, which may be on another file system.
                    try Files.move(path, to: target, copyingThrough: target + ".tmp")
                } else if unsafe rename(path, target) != 0 {
                    throw SystemError("rename \(path)")
                }
                try Files.syncFolder(of: target)
                try Files.syncFolder(of: path)
            }
        } catch {
            for path in [newLogFolder, folder] { unsafe rmdir(path) }
            throw Failure(
                text: "This node has lost a part of its files, and cannot move its data files to \(folder): \(error). "
                    + "Move them out of \(configuration.directory) yourself, and start the node again."
            )
        }
        return folder
    }
}
