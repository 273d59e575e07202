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
        var code: [UInt8] = []
        let isMade = head.withBytes { head in
            withCode(of: head, body) {
                code = $0.array
                return true
            }
        }
        return isMade ? code : nil
    }

    /// Lends the code to `use`, without an allocation. Returns the result of `use`, or false if OpenSSL fails.
    package func withCode(of head: Bytes, _ body: Bytes, _ use: (Bytes) -> Bool) -> Bool {
        unsafe withUnsafeTemporaryAllocation(of: UInt8.self, capacity: Self.codeLength) { code in
            var length = 0
            guard unsafe EVP_MAC_init(context, nil, 0, nil) == 1, add(head), add(body), let base = code.baseAddress,
                unsafe EVP_MAC_final(context, base, &length, Self.codeLength) == 1
            else { return false }
            return use(unsafe Bytes(base: base, count: Self.codeLength))
        }
    }

    private func add(_ bytes: Bytes) -> Bool {
        unsafe EVP_MAC_update(context, bytes.base.assumingMemoryBound(to: UInt8.self), bytes.count) == 1
    }

    /// Compares in a time that does not depend on where the codes differ.
    package static func areEqual(_ one: [UInt8], _ other: [UInt8]) -> Bool {
        one.withBytes { one in other.withBytes { areEqual(one, $0) } }
    }

    package static func areEqual(_ one: Bytes, _ other: Bytes) -> Bool {
        unsafe one.count == other.count && CRYPTO_memcmp(one.base, other.base, one.count) == 0
    }
}
