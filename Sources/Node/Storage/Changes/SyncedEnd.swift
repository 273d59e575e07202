// Notes how far the append-only file of a cluster node is synced, in a file beside its folder.
//
//     <number of the increment> <bytes>
//
// The note follows the sync, and is not synced itself. So no crash leaves a log that ends before its note.

internal import ApusPersistence
internal import ApusProtocol
internal import ApusSystem
internal import Glibc

package struct SyncedEnd {
    private let sequence: Int64
    private let byteCount: Int

    /// Several nodes can share a folder, each with its own `appendfilename`.
    static func path(of name: String, in folder: String) -> String { "\(folder).\(name).synced" }

    /// An operator has shortened this part or its manifest on purpose.
    package static func remove(forLogFile file: String) {
        guard let real = unsafe realpath(file, nil) else { return }
        defer { unsafe free(real) }
        let names = unsafe String(cString: real).split(separator: "/")
        let words = names.last?.split(separator: ".", omittingEmptySubsequences: false) ?? []
        let name = words.dropLast(words.last == "manifest" ? 1 : 3).joined(separator: ".")
        Files.remove(path(of: name, in: "/" + names.dropLast().joined(separator: "/")))
    }

    init(sequence: Int64, byteCount: Int) { (self.sequence, self.byteCount) = (sequence, byteCount) }

    /// Returns nil if the note is missing or damaged.
    init?(at path: String) {
        let words = Files.read(path)?.text.split(whereSeparator: \.isWhitespace) ?? []
        guard words.count == 2, let sequence = Int64(words[0]), let byteCount = Int(words[1]) else { return nil }
        self.init(sequence: sequence, byteCount: byteCount)
    }

    /// A failure leaves an earlier note, which is still true. All notes have one length, so each covers the last.
    func write(to path: String) {
        let file = unsafe open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0o644)
        guard file >= 0 else { return }
        defer { close(file) }
        let text = ("\(sequence) \(byteCount)" + String(repeating: " ", count: 40)).prefix(40) + "\n"
        try? Array(text.utf8).withBytes { try Files.write($0, to: file) }
    }

    /// False if the last increment is missing, because the loading refuses such a log.
    func isBeyond(_ manifest: AOFManifest, in folder: String) -> Bool {
        guard let last = manifest.increments.last, Files.modificationTime("\(folder)/\(last.name)") != nil else {
            return false
        }
        return (last.sequence, Files.size("\(folder)/\(last.name)")) < (sequence, byteCount)
    }
}

extension AppendOnlyFile {
    var syncedEndPath: String { SyncedEnd.path(of: fileName, in: folder) }
}
