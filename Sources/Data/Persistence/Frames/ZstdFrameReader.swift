// Reads a Zstandard frame that arrives in pieces. Valkey 9.2 can compress a whole RDB file as one such frame.

internal import ApusProtocol
internal import CApusZstd

/// Memory: owns the library's context, whose window has at most 128 MiB, and one block. Thread: one at a time.
@safe
final class ZstdFrameReader: FrameReader {
    struct Failure: Error, CustomStringConvertible { let description: String }

    let input = InputBuffer()
    private(set) var position = 0
    private(set) var isAtEnd = false
    private let context = unsafe ZSTD_createDCtx()
    private let block = UnsafeMutableRawPointer.allocate(byteCount: blockByteCount, alignment: 8)
    /// Whether the library may have more content without more input. It takes repeated calls without progress for an error.
    private var wasBlockFull = false

    private static let blockByteCount = 128 << 10

    deinit {
        unsafe ZSTD_freeDCtx(context)
        unsafe block.deallocate()
    }

    func next() throws -> Bytes? {
        while !isAtEnd, wasBlockFull || !input.isEmpty {
            var source = unsafe ZSTD_inBuffer(src: input.bytes.base, size: input.count, pos: 0)
            var target = unsafe ZSTD_outBuffer(dst: block, size: Self.blockByteCount, pos: 0)
            let result = unsafe ZSTD_decompressStream(context, &target, &source)
            guard ZSTD_isError(result) == 0 else {
                throw Failure(description: unsafe String(cString: ZSTD_getErrorName(result)))
            }
            let (readCount, writtenCount) = unsafe (source.pos, target.pos)
            input.consume(readCount)
            position += readCount
            (isAtEnd, wasBlockFull) = (result == 0, writtenCount == Self.blockByteCount)
            if writtenCount > 0 { return unsafe Bytes(base: block, count: writtenCount) }
        }
        return nil
    }
}
