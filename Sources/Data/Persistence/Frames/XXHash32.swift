// Computes the checksums of LZ4 frames.

internal import ApusProtocol
internal import CApusSystem

/// XXH32 with the seed 0. Call `update` for each piece of the data, and read `value` at the end.
struct XXHash32 {
    private var state = XXH32_state_t()

    init() { unsafe XXH32_reset(&state, 0) }

    static func checksum(of bytes: Bytes) -> UInt32 { unsafe XXH32(bytes.base, bytes.count, 0) }

    var value: UInt32 {
        var state = state
        return unsafe XXH32_digest(&state)
    }

    mutating func update(with bytes: Bytes) { unsafe XXH32_update(&state, bytes.base, bytes.count) }
}
