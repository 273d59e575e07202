// A string of an RDB file that is read piece by piece, so that it is never in memory twice.

public import ApusProtocol

/// Memory: lent from the bytes of the decoder.
public struct RDBLongString {
    enum Content {
        case plain(RDBString)
        /// The offset is that of the string, for errors.
        case compressed(Bytes, offset: Int)
    }

    public let count: Int
    let content: Content
    let mayDiscardBytes: Bool

    /// Lends the pieces in their order. It can be called only once.
    public consuming func forEachPiece(_ body: (Bytes) -> Void) throws(RDBError) {
        let mayDiscardBytes = mayDiscardBytes
        switch content {
        case .plain(.lent(let bytes)) where mayDiscardBytes: unsafe RDBBlock.drain(bytes, into: body)
        case .plain(let string): string.withBytes(body)
        case .compressed(let block, let offset):
            do throws(LZFError) {
                try decompressLZF(block, byteCount: count) { piece, input in
                    body(piece)
                    if mayDiscardBytes { unsafe RDBBlock.discard(input) }
                }
            } catch {
                throw .brokenCompression(error, offset: offset)
            }
        }
    }
}
