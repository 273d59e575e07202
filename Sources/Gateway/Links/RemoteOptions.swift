// The frame with which an entry node changes how a remote session runs its next commands.

internal import ApusCluster
internal import ApusProtocol

struct RemoteOptions: Equatable {
    /// Whether they count as preceded by ASKING.
    var isAsking: Bool
    /// Whether a blocking command must not run, but only say when one of its keys exists.
    var onlyWaits = false
    /// If set, they run only while this node serves exactly these slots.
    var expectedSlots: SlotDigest?
    /// How long their client has been blocked already. A command that must wait again keeps its place in the queue.
    var waitedMilliseconds: UInt32 = 0

    // The next ones need `LinkVersion.third`.

    /// Whether a read is preceded by a `KeyAge` if one of its keys is young.
    var reportsAges = false

    init(isAsking: Bool = false) { self.isAsking = isAsking }

    init(_ bytes: Bytes) {
        let flags = bytes.isEmpty ? 0 : bytes[0]
        isAsking = flags & 1 != 0
        onlyWaits = flags & 2 != 0
        reportsAges = flags & 4 != 0
        waitedMilliseconds = bytes.count >= 5 ? bytes.word32(at: 1) : 0
        expectedSlots = bytes.count >= 13 ? SlotDigest(value: bytes.word64(at: 5)) : nil
    }

    var encoded: [UInt8] {
        func bytes(of number: some FixedWidthInteger) -> [UInt8] {
            stride(from: 0, to: number.bitWidth, by: 8).map { UInt8(truncatingIfNeeded: number >> $0) }
        }
        let flags: UInt8 = (isAsking ? 1 : 0) | (onlyWaits ? 2 : 0) | (reportsAges ? 4 : 0)
        return [flags] + bytes(of: waitedMilliseconds) + (expectedSlots.map { bytes(of: $0.value) } ?? [])
    }
}
