// Tests SHA-1 with the empty message and two examples of FIPS 180.

import ApusProtocol
import Testing

@Suite struct `SHA-1` {
    @Test(arguments: [
        ("", "da39a3ee5e6b4b0d3255bfef95601890afd80709"),
        ("abc", "a9993e364706816aba3e25717850c26c9cd0d89d"),
        // With 56 bytes, the padding and the message length need a second block.
        ("abcdbcdecdefdefgefghfghighijhijkijkljklmklmnlmnomnopnopq", "84983e441c3bd26ebaae4aa1f95129e5e54670f1"),
    ])
    func `matches the standard`(message: String, digest: String) {
        #expect(Array(message.utf8).withBytes { SHA1.hexDigest(of: $0) } == digest)
    }
}
