// The size that the answer of a shard may have. The shard refuses a larger one, so it never reaches the entry node.

package import ApusCommands
internal import ApusProtocol

package struct AnswerLimit: Sendable {
    package let byteCount: Int

    /// The entry node needs an answer about three times: as it arrives, unpacked, and in the reply.
    package init(_ memory: QueryMemory?) { byteCount = max((memory?.room ?? .max) / 3, QueryMemory.Reservation.step) }

    /// Version 1.1 sends no bytes, and ignores these.
    package init(packed: [UInt8]) {
        byteCount = packed.count < 8 ? .max : Int(clamping: packed.withBytes { $0.word64(at: 0) })
    }

    package var packed: [UInt8] {
        var writer = WireWriter()
        writer.fixed(UInt64(byteCount), .littleEndian)
        return writer.bytes
    }

    package func check(_ answerByteCount: Int) throws(CommandError) {
        guard answerByteCount <= byteCount else { throw QueryMemory.refusal }
    }
}
