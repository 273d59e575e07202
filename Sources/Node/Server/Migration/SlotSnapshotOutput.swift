// Sends the snapshot of moving slots to their target.

internal import ApusPersistence
internal import ApusProtocol
internal import ApusStorage
internal import ApusSystem
internal import Glibc

/// Thread: that of the snapshot. The thread of the export sends nothing meanwhile.
final class SlotSnapshotOutput: SnapshotDestination, @unchecked Sendable {
    private let transport: Transport
    private let timeoutMilliseconds: Int32
    let slotTarget: SlotEncoder.Target?
    /// The commands before the first key. They are set when the snapshot begins.
    var preamble: [UInt8] = []
    private(set) var byteCount = 0
    private(set) var failure: SystemError?

    /// - Parameter connection: its descriptor is duplicated, so that it stays valid if the export ends first.
    init(_ connection: Transport, timeoutSeconds: Int, target: SlotEncoder.Target) {
        slotTarget = target
        transport = connection.duplicate()
        timeoutMilliseconds = Int32(clamping: timeoutSeconds * 1000)
        if transport.file < 0 { failure = SystemError("dup") }
    }

    deinit { if transport.file >= 0 { close(transport.file) } }

    func write(_ bytes: Bytes) {
        writePreamble()
        guard failure == nil else { return }
        byteCount += bytes.count
        do throws(SystemError) {
            try transport.sendAll(bytes, milliseconds: timeoutMilliseconds)
        } catch {
            failure = error
        }
    }

    func complete() throws(SystemError) {
        writePreamble()
        if let failure { throw failure }
    }

    private func writePreamble() { if !preamble.isEmpty { exchange(&preamble, with: []).withBytes(write) } }
}
