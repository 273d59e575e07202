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
    /// Whether the keys were read for the same commands before, so that their hits and misses do not count again.
    var isRepeated = false
    /// Whether a command about the whole cluster answers with this node's share.
    var wantsShare = false
    /// Whether the commands run as on the cluster port. This cannot be taken back.
    var isOrdinary = false
    /// The number of the client's command, if the requests are parts of a single one. The logs join them by it.
    var commandNumber: UInt32?

    init(isAsking: Bool = false) { self.isAsking = isAsking }

    init(_ bytes: Bytes) {
        let flags = bytes.isEmpty ? 0 : bytes[0]
        isAsking = flags & 1 != 0
        onlyWaits = flags & 2 != 0
        reportsAges = flags & 4 != 0
        wantsShare = flags & 8 != 0
        isOrdinary = flags & 16 != 0
        isRepeated = flags & 64 != 0
        commandNumber = flags & 32 != 0 && bytes.count >= 9 ? bytes.word32(at: bytes.count - 4) : nil
        waitedMilliseconds = bytes.count >= 5 ? bytes.word32(at: 1) : 0
        expectedSlots = bytes.count >= 13 ? SlotDigest(value: bytes.word64(at: 5)) : nil
    }

    var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(17)
        func append(_ number: some FixedWidthInteger) {
            for shift in stride(from: 0, to: number.bitWidth, by: 8) {
                bytes.append(UInt8(truncatingIfNeeded: number >> shift))
            }
        }
        let flags: UInt8 = (isAsking ? 1 : 0) | (onlyWaits ? 2 : 0) | (reportsAges ? 4 : 0) | (isRepeated ? 64 : 0)
        append(flags | (wantsShare ? 8 : 0) | (isOrdinary ? 16 : 0) | (commandNumber == nil ? 0 : 32) as UInt8)
        append(waitedMilliseconds)
        if let expectedSlots { append(expectedSlots.value) }
        if let commandNumber { append(commandNumber) }
        return bytes
    }
}
