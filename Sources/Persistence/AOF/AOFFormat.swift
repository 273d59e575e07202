// The comment that names the format of Apus's additions to an append-only file, and the version that wrote it.
//
//     #APUS 1 1.0.0
//
// It is the first line inside the first block (`AOFBlock`) that a server writes to a file, so the checksum covers it.
// A later format must keep this place. Files without the line have format 1.

internal import ApusProtocol

enum AOFFormat {
    static let version = 1
    private static let prefix = Array("#APUS ".utf8)

    static func line(serverVersion: String) -> [UInt8] { prefix + Array("\(version) \(serverVersion)\r\n".utf8) }

    /// Throws if `comment` names a format that this server cannot read.
    static func check(_ comment: Bytes, at offset: Int) throws(AOFError) {
        guard comment.hasPrefix(prefix) else { return }
        let digits = comment.array.dropFirst(prefix.count).prefix {
            (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0)
        }
        guard let format = Int(String(decoding: digits, as: UTF8.self)), format > version else { return }
        throw AOFError(.newerFormat(format), at: offset)
    }
}
