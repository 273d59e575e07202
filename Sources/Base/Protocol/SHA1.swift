// SHA-1, whose digests identify Lua scripts. It is not used for security.
//
// Source: FIPS 180-4, section 6.1.

internal import CApusKernels

public enum SHA1 {
    private static let blockByteCount = 64

    /// Returns 40 hexadecimal digits in lower case.
    public static func hexDigest(of message: Bytes) -> String {
        var state: [UInt32] = [0x6745_2301, 0xEFCD_AB89, 0x98BA_DCFE, 0x1032_5476, 0xC3D2_E1F0]
        let restStart = message.count - message.count % blockByteCount
        add(message[0..<restStart], to: &state)

        var padded = message[restStart..<message.count].array
        padded.reserveCapacity(2 * blockByteCount)
        padded.append(0x80)
        while (padded.count + 8) % blockByteCount != 0 { padded.append(0) }
        for place in (0..<8).reversed() { padded.append(UInt8(truncatingIfNeeded: (message.count * 8) >> (place * 8))) }
        padded.withBytes { add($0, to: &state) }
        return (0..<20).lazy.map { [state] in UInt8(truncatingIfNeeded: state[$0 / 4] >> (24 - $0 % 4 * 8)) }.hexText
    }

    private static func add(_ blocks: Bytes, to state: inout [UInt32]) {
        unsafe apus_add_sha1_blocks(&state, blocks.base, blocks.count / blockByteCount)
    }
}
