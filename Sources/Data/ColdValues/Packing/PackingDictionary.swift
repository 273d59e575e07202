// A dictionary of zstd, with which small values are packed. The body of such a value is one frame.

internal import ApusKeyspace
internal import ApusProtocol
internal import CApusZstd
internal import Synchronization

/// Memory: owns its tables. Thread: any.
@safe
final class PackingDictionary: ColdHolder, @unchecked Sendable {
    private let packing: OpaquePointer?
    private let unpacking: OpaquePointer?
    private let contexts: ZstdContexts

    private static let level: Int32 = 3

    /// Takes up to a second. Too few samples give an empty dictionary.
    init(trainedOn samples: [[UInt8]], _ budget: TrainingBudget, _ contexts: ZstdContexts, _ tally: ColdTally) {
        var content = [UInt8](repeating: 0, count: budget.dictionaryBytes)
        var joined: [UInt8] = []
        joined.reserveCapacity(samples.reduce(0) { $0 + $1.count })
        for sample in samples { joined += sample }
        // Except for `f`, these are the parameters of `ZDICT_trainFromBuffer`.
        var parameters = ZDICT_fastCover_params_t()
        (parameters.d, parameters.steps, parameters.f) = (8, 4, budget.tableBits)
        parameters.zParams.compressionLevel = Self.level
        let result = unsafe ZDICT_optimizeTrainFromBuffer_fastCover(
            &content,
            budget.dictionaryBytes,
            joined,
            samples.map(\.count),
            UInt32(samples.count),
            &parameters
        )
        let count = ZDICT_isError(result) == 0 ? result : 0
        unsafe packing = ZSTD_createCDict(content, count, Self.level)
        unsafe unpacking = ZSTD_createDDict(content, count)
        self.contexts = contexts
        super.init(isOnDisk: false, tally: tally)
    }

    deinit {
        unsafe ZSTD_freeCDict(packing)
        unsafe ZSTD_freeDDict(unpacking)
    }

    /// Returns nil if the result would have more than `limit` bytes.
    func pack(_ plain: Bytes, limit: Int) -> [UInt8]? {
        var body = [UInt8](repeating: 0, count: ZSTD_compressBound(min(plain.count, max(0, limit))))
        let capacity = body.count
        let count = contexts.withOne { context in
            // A result that did not fit has left its frame open.
            unsafe ZSTD_CCtx_reset(context.packing, ZSTD_reset_session_only)
            unsafe ZSTD_CCtx_refCDict(context.packing, packing)
            return unsafe ZSTD_compress2(context.packing, &body, capacity, plain.base, plain.count)
        }
        guard ZSTD_isError(count) == 0, count <= limit else { return nil }
        body.removeLast(capacity - count)
        return body
    }

    override func read(_ body: Bytes) -> [UInt8]? {
        let count = Int(unsafe ZSTD_getFrameContentSize(body.base, body.count))
        var plain = [UInt8](repeating: 0, count: count)
        let result = contexts.withOne {
            unsafe ZSTD_decompress_usingDDict($0.unpacking, &plain, count, body.base, body.count, unpacking)
        }
        precondition(result == count, "a packed value is damaged")
        return plain
    }
}

/// The sizes with which a training takes about a fifteenth of `maxmemory`, and 13 MB at most.
struct TrainingBudget {
    let sampleBytes: Int
    /// The trainer's tables take 10 bytes for each number with so many bits.
    let tableBits: UInt32

    init(memoryLimit: Int) {
        sampleBytes = min(max(memoryLimit / 64, 128 << 10), 1 << 20)
        tableBits = UInt32(min(max(63 - (memoryLimit / 256).leadingZeroBitCount, 15), 20))
    }

    var dictionaryBytes: Int { min(sampleBytes / 8, 64 << 10) }
}

/// The working memory of zstd, for as many threads as have ever needed it at once. Thread: any.
final class ZstdContexts: Sendable {
    @safe
    fileprivate final class Context: @unchecked Sendable {
        let packing = unsafe ZSTD_createCCtx()
        let unpacking = unsafe ZSTD_createDCtx()

        init() { unsafe ZSTD_CCtx_setParameter(packing, ZSTD_c_dictIDFlag, 0) }

        deinit {
            unsafe ZSTD_freeCCtx(packing)
            unsafe ZSTD_freeDCtx(unpacking)
        }
    }

    private let idle = Mutex<[Context]>([])

    fileprivate func withOne(_ body: (Context) -> Int) -> Int {
        let context = idle.withLock { $0.popLast() } ?? Context()
        defer { idle.withLock { $0.append(context) } }
        return body(context)
    }
}
