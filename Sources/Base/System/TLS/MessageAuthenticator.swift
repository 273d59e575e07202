// HMAC-SHA-256 from OpenSSL.

package import ApusProtocol
internal import CApusOpenSSL

/// Computes the codes of messages with one key.
///
/// Memory: owns its OpenSSL context. Thread: one.
@safe
package final class MessageAuthenticator {
    package static let codeLength = 32

    private let context: OpaquePointer

    /// Nil if OpenSSL refuses, for example because it has no memory.
    package init?(key: [UInt8]) {
        guard let context = unsafe apus_new_hmac(key, key.count) else { return nil }
        unsafe self.context = context
    }

    deinit { unsafe EVP_MAC_CTX_free(context) }

    /// The code of `head` followed by `body`; nil if OpenSSL fails.
    package func code(of head: [UInt8], _ body: Bytes) -> [UInt8]? {
        var code = [UInt8](repeating: 0, count: Self.codeLength)
        var length = 0
        guard unsafe EVP_MAC_init(context, nil, 0, nil) == 1, unsafe EVP_MAC_update(context, head, head.count) == 1,
            unsafe EVP_MAC_update(context, body.base.assumingMemoryBound(to: UInt8.self), body.count) == 1,
            unsafe EVP_MAC_final(context, &code, &length, Self.codeLength) == 1
        else { return nil }
        return code
    }

    /// Compares in a time that does not depend on where the codes differ.
    package static func areEqual(_ one: [UInt8], _ other: [UInt8]) -> Bool {
        unsafe one.count == other.count && CRYPTO_memcmp(one, other, one.count) == 0
    }
}
