// How much memory the process has, and how much more it can get, according to the kernel.

internal import ApusProtocol
internal import Glibc

package enum SystemMemory {
    package static var pageByteCount: Int { sysconf(Int32(_SC_PAGESIZE)) }
    /// 0 if the kernel does not tell.
    package static let physicalByteCount = machineByteCount("MemTotal:") ?? 0
    static var residentByteCount: Int { (number(in: "/proc/self/statm", at: 1) ?? 0) * pageByteCount }

    /// The bytes that the process can still allocate, within the memory of the machine and the limit of its container.
    /// `Int.max` if the kernel tells neither.
    package static var availableByteCount: Int {
        let machine = machineByteCount("MemAvailable:")
        let limit = limitFiles.compactMap { number(in: $0) }.min()
        return min(machine ?? .max, limit.map { $0 - residentByteCount } ?? .max)
    }

    /// Returns a figure of /proc/meminfo, which counts in KiB.
    private static func machineByteCount(_ label: String) -> Int? {
        number(in: "/proc/meminfo", after: label).map { min($0, .max >> 10) << 10 }
    }

    /// The files with the limits of the process's control group and of those above it, for both versions of cgroups.
    private static var limitFiles: [String] {
        // Each line is `number:controllers:path`. Version 2 names no controllers.
        let groups = (Files.read("/proc/self/cgroup")?.text ?? "").split(separator: "\n")
            .map { $0.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false) }.filter { $0.count == 3 }
        func files(_ name: String, under root: String, controllers: Substring) -> [String] {
            let folders = groups.first { $0[1] == controllers }?[2].split(separator: "/").map(String.init) ?? []
            return (0...folders.count).map { ([root] + folders.prefix($0) + [name]).joined(separator: "/") }
        }
        return files("memory.max", under: "/sys/fs/cgroup", controllers: "")
            + files("memory.limit_in_bytes", under: "/sys/fs/cgroup/memory", controllers: "memory")
    }

    /// Returns the word with this index in a file, if it is a number. With `label`, the words after the label count.
    private static func number(in path: String, after label: String? = nil, at index: Int = 0) -> Int? {
        guard let words = Files.read(path)?.split(whereSeparator: { $0 <= UInt8(ascii: " ") }) else { return nil }
        let rest = label.map { label in words.drop { !$0.elementsEqual(label.utf8) }.dropFirst() } ?? words[...]
        return rest.dropFirst(index).first.flatMap { Int(String(decoding: $0, as: UTF8.self)) }
    }
}
