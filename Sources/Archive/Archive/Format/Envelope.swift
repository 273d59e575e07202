// Packs the content of an object, and opens it again.
//
//     "APUSARC"   format (1)   archive id (8)   key id (8)   salt (16)   zstd frame   tag (16)
//
// Without a key, its id is 0, and the tag is a CRC-64, twice. With one, the frame is encrypted with AES-256-GCM, under
// the HMAC of the salt. Both tags also cover the header and the object's name, so no object can stand in for another.

internal import ApusConfiguration
package import ApusProtocol
internal import ApusSystem
internal import CApusOpenSSL
internal import CApusZstd

package struct Envelope: Sendable {
    package static let format: UInt8 = 1
    private static let magic = Array("APUSARC".utf8)
    private static let (headerByteCount, tagByteCount) = (40, 16)
    private static let leastKeyByteCount = 32

    /// The first one encrypts.
    private var keys: [(id: UInt64, secret: [UInt8])] = []
    private let acceptsUnencrypted: Bool

    /// - Parameters:
    ///   - keyFile: empty for no encryption.
    ///   - acceptsUnencrypted: whether an object without encryption is opened although there is a key.
    package init(keyFile: String, acceptsUnencrypted: Bool = true) throws {
        self.acceptsUnencrypted = acceptsUnencrypted || keyFile.isEmpty
        guard !keyFile.isEmpty else { return }
        let secrets = try significantLines(ofFile: keyFile)
        guard !secrets.isEmpty, secrets.allSatisfy({ $0.count >= Self.leastKeyByteCount }) else {
            throw ArchiveError(
                "Each line of \(keyFile) must be a key of at least \(Self.leastKeyByteCount) characters. `openssl rand -hex 32` makes one."
            )
        }
        keys = try secrets.map { (try Self.derive(from: $0, Self.magic).withBytes { $0.word64(at: 0) | 1 }, $0) }
    }

    /// Identifies the key that encrypts; 0 without a key.
    package var keyID: UInt64 { keys.first?.id ?? 0 }

    package func seal(_ content: Bytes, named name: String, archiveID: UInt64) throws -> Blob {
        var header = WireWriter(after: Self.magic + [Self.format])
        for number in [archiveID, keyID, .random(in: 0 ... .max), .random(in: 0 ... .max)] {
            header.fixed(number, .littleEndian)
        }
        guard content.count < Blob.byteLimit / 2 else { throw ArchiveError("\(name) is too large for the archive.") }
        let blob = try Blob(capacity: Self.headerByteCount + ZSTD_compressBound(content.count) + Self.tagByteCount)
        blob.append(header.bytes)
        guard unsafe blob.fill({ unsafe ZSTD_compress($0, $1, content.base, content.count, 1) }) > 0 else {
            throw ArchiveError("zstd has failed.")
        }
        let tag = try blob.withBytes { try Self.protect($0, named: name, key: keys.first?.secret, expectedTag: nil) }
        guard let tag else { throw ArchiveError("OpenSSL has failed.") }
        blob.append(tag)
        return blob
    }

    /// Decrypts the object in place.
    package func open(_ object: Blob, named name: String) throws -> (content: Blob, archiveID: UInt64) {
        func damage(_ reason: String) -> ArchiveError {
            ArchiveError("The object \(name) is damaged: \(reason).", badObject: name)
        }
        return try object.withBytes { bytes in
            let end = bytes.count - Self.tagByteCount
            guard end > Self.headerByteCount, bytes[0..<Self.magic.count].array == Self.magic else {
                throw damage("it has no header of Apus")
            }
            guard bytes[7] == Self.format else {
                throw ArchiveError(
                    "The object \(name) has format \(bytes[7]), and this version of Apus reads only \(Self.format).",
                    badObject: name
                )
            }
            let key = keys.first { $0.id == bytes.word64(at: 16) }
            guard key != nil || bytes.word64(at: 16) == 0 else {
                let lack = keys.isEmpty ? "no file of keys was given" : "its key is not in the file of keys"
                throw ArchiveError("The object \(name) is encrypted, and \(lack).", badObject: name)
            }
            guard key != nil || acceptsUnencrypted else {
                throw ArchiveError(
                    "The object \(name) is not encrypted, so the key does not prove its origin. If the archive is older than its key, pass --allow-unencrypted.",
                    badObject: name
                )
            }
            guard
                try Self.protect(
                    bytes[0..<end],
                    named: name,
                    key: key?.secret,
                    expectedTag: bytes[end..<bytes.count].array
                ) != nil
            else {
                throw damage("its checksum is wrong, or it had another name")
            }
            let frame = bytes[Self.headerByteCount..<end]
            let content = try Blob(
                capacity: min(Int(clamping: unsafe ZSTD_getFrameContentSize(frame.base, frame.count)), Blob.byteLimit)
            )
            guard unsafe content.fill({ unsafe ZSTD_decompress($0, $1, frame.base, frame.count) }) >= 0 else {
                throw damage("it cannot be unpacked")
            }
            return (content, bytes.word64(at: 8))
        }
    }

    /// Encrypts the frame after the header in place, or decrypts it if a tag is expected.
    ///
    /// - Returns: the tag; nil if it is not the expected one.
    private static func protect(_ bytes: Bytes, named name: String, key: [UInt8]?, expectedTag: [UInt8]?) throws
        -> [UInt8]?
    {
        guard let key else {
            var (checksum, tag) = (CRC64(), WireWriter())
            Array(name.utf8).withBytes { checksum.update(with: $0) }
            checksum.update(with: bytes)
            for _ in 0..<2 { tag.fixed(checksum.value, .littleEndian) }
            return expectedTag ?? tag.bytes == tag.bytes ? tag.bytes : nil
        }
        let context = unsafe EVP_CIPHER_CTX_new()
        defer { unsafe EVP_CIPHER_CTX_free(context) }
        let (known, ownKey) = (
            bytes[0..<headerByteCount].array + name.utf8, try derive(from: key, bytes[24..<headerByteCount].array)
        )
        let frame = unsafe UnsafeMutableRawPointer(mutating: bytes.base + headerByteCount).assumingMemoryBound(
            to: UInt8.self
        )
        var (tag, count) = (expectedTag ?? [UInt8](repeating: 0, count: tagByteCount), Int32(0))
        let isSealing = expectedTag == nil
        // Each object has a key of its own, so the nonce may be constant.
        guard
            unsafe EVP_CipherInit_ex(
                context,
                EVP_aes_256_gcm(),
                nil,
                ownKey,
                [UInt8](repeating: 0, count: 12),
                isSealing ? 1 : 0
            ) == 1,
            unsafe EVP_CipherUpdate(context, nil, &count, known, Int32(known.count)) == 1,
            unsafe EVP_CipherUpdate(context, frame, &count, frame, Int32(bytes.count - headerByteCount)) == 1,
            unsafe isSealing || EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_GCM_SET_TAG, Int32(tagByteCount), &tag) == 1,
            unsafe EVP_CipherFinal_ex(context, frame, &count) == 1,
            unsafe !isSealing || EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_GCM_GET_TAG, Int32(tagByteCount), &tag) == 1
        else { return nil }
        return tag
    }

    private static func derive(from secret: [UInt8], _ salt: [UInt8]) throws -> [UInt8] {
        guard let key = salt.withBytes({ MessageAuthenticator(key: secret)?.code(of: [], $0) }) else {
            throw ArchiveError("OpenSSL has failed.")
        }
        return key
    }
}

/// Returns the lines of a file of secrets without blanks and comments, however an editor has saved it.
func significantLines(ofFile path: String) throws -> [[UInt8]] {
    guard let bytes = Files.read(path) else { throw ArchiveError("Cannot read \(path): \(SystemError(path).reason).") }
    return SavedText.lines(of: bytes, hasQuotes: false).map(SavedText.withoutOuterBlanks).filter {
        !$0.isEmpty && !SavedText.isComment($0)
    }
}
