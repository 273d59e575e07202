// The registers of HyperLogLogs with one byte each, which vector instructions can merge and count.

internal import ApusKernels
internal import ApusProtocol

/// The union of several HyperLogLogs: each register has the greatest of their values.
struct MergedRegisters {
    private(set) var values = [UInt8](repeating: 0, count: HyperLogLog.registerCount)

    /// After an error, the values are incomplete.
    mutating func add(_ bytes: Bytes) throws(HyperLogLog.Corrupted) {
        guard !HyperLogLog.isDense(bytes) else {
            return Kernels.chosen.merge(bytes[HyperLogLog.headerByteCount..<bytes.count], into: &values)
        }
        try HyperLogLog.forEachRun(of: bytes) { run, first in
            guard run.value > 0 else { return }
            for index in first..<first + run.count where values[index] < run.value { values[index] = run.value }
        }
    }

    var count: UInt64 { HyperLogLog.estimate(Kernels.chosen.histogram(of: values)) }

    /// Calls `body` for each register that is not 0, in ascending order.
    func forEachRaised(_ body: (_ index: Int, _ value: UInt8) throws(HyperLogLog.Corrupted) -> Void)
        throws(HyperLogLog.Corrupted)
    {
        try values.withBytes { (bytes) throws(HyperLogLog.Corrupted) in
            var index = 0
            while true {
                index += Kernels.chosen.firstOffset(in: bytes[index..<bytes.count], otherThan: 0)
                guard index < bytes.count else { return }
                try body(index, bytes[index])
                index += 1
            }
        }
    }
}
