// The comment that names the format of Apus's additions to an append-only file, and the version that wrote it.
//
//     #APUS 1 1.0.0
//
// It is the first line inside the first block (`AOFBlock`) that a server writes to a file, so the checksum covers it.
// A later format must keep this place. Files without the line have format 1.
//
// Format 2 adds the record of a `PlacementRule`. Version 1.2 would only log that it fails, and then place the keys by
// their names. So the line `#APUS 2` precedes each such record, and files without one keep format 1.

package import ApusProtocol

package enum AOFFormat {
    /// The newest format that this server reads.
    static let version = 2
    package static let ruleLine = prefix + Array("2\r\n".utf8)
    private static let ruleHead = Array("*2\r\n$4\r\nPING\r\n$29\r\n".utf8)
    private static let prefix = Array("#APUS ".utf8)

    static func line(serverVersion: String) -> [UInt8] { prefix + Array("1 \(serverVersion)\r\n".utf8) }

    /// Whether a command in RESP is the record of a rule.
    package static func isRule(_ command: Bytes) -> Bool {
        command.count == 50 && command.hasPrefix(ruleHead) && PlacementRule(record: command[19..<48]) != nil
    }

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
