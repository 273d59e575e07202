// Binds threads to the processors that `server_cpulist` and similar directives name.

internal import CApusSystem

extension Thread {
    /// Lets the calling thread, and the threads that it starts, run only on some processors.
    ///
    /// - Parameter list: numbers, ranges and ranges with a step, such as `0-7:2,9`. An empty list changes nothing.
    package static func bind(to list: String, _ log: Log) {
        guard !list.isEmpty else { return }
        guard CallFilter.allowsScheduling else {
            return log.warning("The CPU list '\(list)' is ignored: a filter of system calls forbids it")
        }
        let ranges = list.split(separator: ",").map(processors)
        let numbers = ranges.flatMap { $0 }
        if !ranges.contains([]), unsafe apus_bind_thread(numbers, numbers.count) { return }
        log.warning("The CPU list '\(list)' is ignored: it is invalid, or names no available processor")
    }

    /// Returns the processors of one range, or none if it is invalid.
    private static func processors(in range: Substring) -> [Int32] {
        let parts = range.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
        let ends = parts[0].split(separator: "-", maxSplits: 1, omittingEmptySubsequences: false)
        guard let first = UInt16(ends[0]), let last = UInt16(ends[ends.count - 1]),
            let step = parts.count == 2 ? UInt16(parts[1]) : 1, step > 0
        else { return [] }
        return Array(stride(from: Int32(first), through: Int32(last), by: Int(step)))
    }
}
