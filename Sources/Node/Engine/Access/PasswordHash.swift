// The SHA-256 hash of a password. Users store only these hashes.

internal import ApusProtocol
internal import CApusOpenSSL

struct PasswordHash: Equatable {
    /// 64 lowercase hexadecimal digits.
    let digits: [UInt8]

    private static let alphabet = Array("0123456789abcdef".utf8)

    init?(digits: [UInt8]) {
        guard digits.count == 64, digits.allSatisfy({ Self.alphabet.contains($0) }) else { return nil }
        self.digits = digits
    }

    init(of password: [UInt8]) {
        var digest = [UInt8](repeating: 0, count: Int(SHA256_DIGEST_LENGTH))
        unsafe apus_sha256(password, password.count, &digest)
        digits = Array(digest.hexText.utf8)
    }

    /// Compares in constant time, so that the duration does not reveal the position of a difference.
    static func == (one: Self, other: Self) -> Bool {
        var difference: UInt8 = 0
        for (left, right) in zip(one.digits, other.digits) { difference |= left ^ right }
        return difference == 0
    }
}
