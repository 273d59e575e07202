// Loops over many bytes that use the processor's vector instructions. These functions check the bounds for the C code.

public import ApusProtocol
internal import CApusKernels
internal import Glibc

/// The kernels for one instruction set. All sets give the same results.
@safe
public struct Kernels: @unchecked Sendable {
    /// How `combine` changes a byte of the target with a byte of the source.
    public enum Operation: CaseIterable, Sendable {
        case and, or, xor
        /// Clears the bits that the source has.
        case andNot
        /// Replaces the target with the complement of the source.
        case not

        fileprivate var code: apus_bits {
            switch self {
            case .and: apus_bits_and
            case .or: apus_bits_or
            case .xor: apus_bits_xor
            case .andNot: apus_bits_and_not
            case .not: apus_bits_not
            }
        }
    }

    private let table: UnsafePointer<apus_kernels>

    /// The sets that this processor can run, the fastest first.
    public static let available: [Kernels] = Array(
        sequence(state: 0) { (index: inout Int) -> Kernels? in
            defer { index += 1 }
            guard let table = unsafe apus_kernels_at(index) else { return nil }
            return unsafe Kernels(table: table)
        }
    )

    /// The fastest set, unless the environment variable `APUS_KERNELS` names another available one.
    public static let chosen: Kernels = {
        guard let wanted = unsafe getenv("APUS_KERNELS") else { return available[0] }
        let name = unsafe String(cString: wanted)
        return available.first { $0.name == name } ?? available[0]
    }()

    /// The number of registers in a HyperLogLog.
    public static let registerCount = Int(apus_register_count)

    public var name: String { unsafe String(cString: table.pointee.name) }

    /// Returns the number of bits that are 1.
    public func onesCount(in bytes: Bytes) -> Int { unsafe table.pointee.count_ones(bytes.base, bytes.count) }
    public func onesCount(in words: [UInt64]) -> Int { unsafe table.pointee.count_ones(words, 8 * words.count) }

    /// Returns the offset of the first byte that is not `skipped`, or the number of bytes.
    public func firstOffset(in bytes: Bytes, otherThan skipped: UInt8) -> Int {
        unsafe table.pointee.first_other(bytes.base, bytes.count, skipped)
    }

    /// Returns the XXH3 hash of 64 bits.
    public func xxh3(of bytes: Bytes) -> UInt64 { unsafe table.pointee.xxh3(bytes.base, bytes.count) }

    /// Changes the first `source.count` bytes of `target`.
    public func combine(_ target: inout [UInt8], _ operation: Operation, _ source: Bytes) {
        precondition(source.count <= target.count, "the source is longer than the target")
        unsafe table.pointee.combine(operation.code, &target, source.base, source.count)
    }

    public func combine(_ target: inout [UInt64], _ operation: Operation, _ source: [UInt64]) {
        precondition(source.count <= target.count, "the source is longer than the target")
        unsafe table.pointee.combine(operation.code, &target, source, 8 * source.count)
    }

    /// Raises each register, which has one byte, to its value in the six-bit form `dense`.
    public func merge(_ dense: Bytes, into registers: inout [UInt8]) {
        precondition(dense.count == apus_dense_byte_count && registers.count == Self.registerCount)
        unsafe table.pointee.merge_registers(&registers, dense.base)
    }

    /// Returns `header`, followed by the six-bit form of registers that are below 64.
    public func packed(_ registers: [UInt8], after header: Bytes) -> [UInt8] {
        precondition(registers.count == Self.registerCount)
        return unsafe Self.dense(after: header) { unsafe table.pointee.pack_registers($0, registers) }
    }

    /// Returns `header`, followed by the greatest value of each register among `sources`, all in the six-bit form.
    public func union(of sources: [Bytes], after header: Bytes) -> [UInt8] {
        precondition(!sources.isEmpty && sources.allSatisfy { $0.count == apus_dense_byte_count })
        func source(_ index: Int) -> UnsafeRawPointer { unsafe sources[min(index, sources.count - 1)].base }
        return unsafe Self.dense(after: header) { target in
            unsafe table.pointee.unite_dense(target, source(0), source(1), source(2), source(3))
            for next in stride(from: 4, to: sources.count, by: 3) {
                unsafe table.pointee.unite_dense(target, target, source(next), source(next + 1), source(next + 2))
            }
        }
    }

    private static func dense(after header: Bytes, _ fill: (UnsafeMutableRawPointer) -> Void) -> [UInt8] {
        let byteCount = header.count + Int(apus_dense_byte_count)
        return unsafe [UInt8](unsafeUninitializedCapacity: byteCount) { buffer, count in
            guard let base = buffer.baseAddress else { return }
            unsafe header.copy(to: base)
            unsafe fill(base + header.count)
            count = byteCount
        }
    }

    /// Returns the number of registers with each value. All must be below 64.
    public func histogram(of registers: [UInt8]) -> [Int] {
        precondition(registers.count == Self.registerCount)
        var histogram = [Int](repeating: 0, count: 64)
        unsafe table.pointee.count_registers(registers, &histogram)
        return histogram
    }

    // MARK: Vectors

    /// No byte may be −128.
    public func dotProduct(ofInt8 first: Bytes, _ second: Bytes) -> Int32 {
        precondition(first.count == second.count && first.count <= 65_536)
        return unsafe table.pointee.dot_int8(first.base, second.base, first.count)
    }

    /// The result wraps around if it does not fit.
    public func dotProduct(ofInt16 first: Bytes, _ second: Bytes) -> Int32 {
        precondition(first.count == second.count)
        return unsafe table.pointee.dot_int16(first.base, second.base, first.count / 2)
    }

    public func dotProduct(ofFloats first: Bytes, _ second: Bytes) -> Float {
        precondition(first.count == second.count)
        return unsafe table.pointee.dot_float(first.base, second.base, first.count / 4)
    }

    public func squaredDistance(ofFloats first: Bytes, _ second: Bytes) -> Float {
        precondition(first.count == second.count)
        return unsafe table.pointee.squared_distance(first.base, second.base, first.count / 4)
    }

    /// Compares whole words of 64 bits.
    public func differingBitCount(_ first: Bytes, _ second: Bytes) -> Int {
        precondition(first.count == second.count)
        return unsafe table.pointee.count_differing(first.base, second.base, first.count / 8)
    }
}
