// The options that say how much memory the extraction of a shard may take.

internal import ApusExtraction
internal import ApusSystem
internal import ArgumentParser
internal import Glibc

struct ScratchOptions: ParsableArguments {
    @Option(
        help: .init(
            "Keep further values on the disk; 0 for no limit. (default: as the node, and half of the free memory at most)",
            valueName: "size"
        )
    )
    var maxmemory: String?
    @Option(
        help: .init(
            "The folder for these values. (default: that of the backup, $TMPDIR, /var/tmp if writable, or the current one)",
            valueName: "folder"
        ),
        completion: .directory
    )
    var tierDir: String?

    /// - Parameter backup: the folder that the command writes, if any.
    func apply(to space: inout ScratchSpace, beside backup: String?) throws {
        // A container may be read-only except for its volume, which is the working directory.
        let fallback = unsafe access(space.folder, W_OK) == 0 ? space.folder : "."
        let folder = tierDir ?? backup ?? (unsafe getenv("TMPDIR").map { unsafe String(cString: $0) }) ?? fallback
        space.folder = folder.hasPrefix("/") ? folder : "\(Files.workingDirectory() ?? "")/\(folder)"
        space.memoryLimit = try maxmemory.map { try MemorySize(option: $0).byteCount }
    }
}
