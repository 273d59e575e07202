// SHA-256 from OpenSSL, for bytes that come in pieces.

internal import ApusProtocol
internal import CApusOpenSSL

/// Memory: owns OpenSSL's context. Thread: one.
@safe
package final class FileDigest {
    private let handle: OpaquePointer

    package init() throws {
        guard let handle = unsafe EVP_MD_CTX_new() else { throw TLSError("Failed to start OpenSSL") }
        unsafe self.handle = handle
        guard unsafe EVP_DigestInit_ex(handle, EVP_sha256(), nil) == 1 else { throw TLSError("OpenSSL has no SHA-256") }
    }

    deinit { unsafe EVP_MD_CTX_free(handle) }

    package func update(with bytes: ArraySlice<UInt8>) {
        _ = unsafe bytes.withUnsafeBytes { unsafe EVP_DigestUpdate(handle, $0.baseAddress, $0.count) }
    }

    /// Returns the digest in hexadecimal digits, as `sha256sum` prints it.
    package func finish() -> String {
        var digest = [UInt8](repeating: 0, count: 32)
        unsafe EVP_DigestFinal_ex(handle, &digest, nil)
        return digest.hexText
    }
}
