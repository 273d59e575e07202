// Parses the files `credentials` and `config` of the AWS tools. It also takes assignments for a shell.

internal import ApusConfiguration
internal import ApusProtocol

struct ProfileFile {
    /// The lines before the first section have the section "". Keys are in lower case, and a nested one is
    /// `s3.endpoint_url`. Empty values are left out.
    private(set) var sections: [String: [String: String]] = [:]

    /// These settings belong together, so a later set of credentials replaces all parts of an earlier set.
    private static let credentialKeys = [
        "aws_access_key_id", "aws_secret_access_key", "aws_session_token", "aws_security_token",
    ]

    init(_ bytes: [UInt8]) {
        var section = ""
        // The parts of the present set of credentials.
        var parts: Set<String> = []
        var parent: (key: String, depth: Int)?
        for line in SavedText.lines(of: bytes, hasQuotes: false).map(\.text) {
            let (text, depth) = (Self.withoutComment(line), line.prefix(while: \.isWhitespace).count)
            if text.hasPrefix("[") {
                let words = text.dropFirst().prefix { $0 != "]" }.split { $0.isWhitespace || "\"'".contains($0) }
                (section, parent, parts) = (words.joined(separator: " "), nil, [])
                sections[section] = sections[section] ?? [:]
                continue
            }
            guard let sign = text.firstIndex(where: { "=:".contains($0) }),
                let key = text[..<sign].split(whereSeparator: \.isWhitespace).last?.lowercased()
            else { continue }
            let value = Self.withoutQuotes(text[sign...].dropFirst().withoutOuterSpace)
            if let outer = parent, depth > outer.depth {
                sections[section, default: [:]]["\(outer.key).\(key)"] = value.isEmpty ? nil : value
            } else {
                if Self.credentialKeys.contains(key) {
                    if key == Self.credentialKeys[0], parts.contains(key) { parts = [] }
                    if parts.isEmpty { for part in Self.credentialKeys { sections[section]?[part] = nil } }
                    parts.insert(key)
                }
                sections[section, default: [:]][key] = value.isEmpty ? nil : value
                parent = value.isEmpty ? (key, depth) : nil
            }
        }
    }

    /// A comment begins with `#` or `;`, at the start of the line or after a blank.
    private static func withoutComment(_ line: String) -> String {
        let count = zip(" " + line, line).prefix { !($0.0.isWhitespace && "#;".contains($0.1)) }.count
        return line.prefix(count).withoutOuterSpace
    }

    private static func withoutQuotes(_ value: String) -> String {
        guard let quote = value.first, "\"'".contains(quote) else { return value }
        return String(value.dropFirst().prefix { $0 != quote })
    }
}

extension StringProtocol {
    var withoutOuterSpace: String {
        String(drop(while: \.isWhitespace).reversed().drop(while: \.isWhitespace).reversed())
    }
}
