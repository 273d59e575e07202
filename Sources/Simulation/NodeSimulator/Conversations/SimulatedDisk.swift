// The disk of a tier in memory, with faults. Its delays come from the test, which decides when the tier works.

internal import ApusColdValues
package import ApusProtocol
package import ApusSystem
internal import Glibc
internal import Synchronization

package final class SimulatedDisk: TierDisk {
    package enum Fault: CaseIterable, Sendable {
        case failsReads, failsWrites, flipsBit
        /// The file cannot grow.
        case isFull
    }

    private let state = Mutex<(bytes: [UInt8], fault: Fault?)>(([], nil))

    package init() {}

    package var fault: Fault? {
        get { state.withLock { $0.fault } }
        set { state.withLock { $0.fault = newValue } }
    }

    package var byteCount: Int { state.withLock { $0.bytes.count } }

    package func truncate(to byteCount: Int) {
        state.withLock { $0.bytes.removeLast(max(0, $0.bytes.count - byteCount)) }
    }

    package func read(_ range: Range<Int>, appendingTo bytes: inout [UInt8]) throws(SystemError) {
        guard fault != .failsReads else { throw SystemError("read", code: EIO) }
        bytes += state.withLock { $0.bytes[range] }
        if fault == .flipsBit { bytes[bytes.count - 1] ^= 1 }
    }

    package func write(_ bytes: Bytes, at offset: Int) throws(SystemError) {
        let growth = max(0, offset + bytes.count - byteCount)
        guard fault != .failsWrites else { throw SystemError("write", code: EIO) }
        guard fault != .isFull || growth == 0 else { throw SystemError("write", code: ENOSPC) }
        state.withLock { state in
            state.bytes += [UInt8](repeating: 0, count: growth)
            state.bytes.replaceSubrange(offset..<offset + bytes.count, with: bytes)
        }
    }
}
