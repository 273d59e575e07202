// Reads the XML in the responses of S3 and of the token service.

internal import ApusProtocol

/// The text after each tag of a response. S3 uses no attributes in the elements that matter here.
struct XMLElements {
    private static let entities: [Substring: String] = [
        "amp": "&", "lt": "<", "gt": ">", "quot": "\"", "apos": "'", "#34": "\"", "#39": "'",
    ]
    private var texts: [String: [String]] = [:]

    init(_ bytes: [UInt8]) {
        for piece in bytes.split(separator: UInt8(ascii: "<")) {
            guard let end = piece.firstIndex(of: UInt8(ascii: ">")) else { continue }
            texts[Array(piece[..<end]).text, default: []].append(Array(piece[end...].dropFirst()).text)
        }
    }

    subscript(tag: String) -> [String] {
        (texts[tag] ?? []).map { text in
            let pieces = text.split(separator: "&", omittingEmptySubsequences: false)
            return pieces.dropFirst().reduce(String(pieces[0])) {
                $0 + (Self.entities[$1.prefix { $0 != ";" }] ?? "?") + $1.drop { $0 != ";" }.dropFirst()
            }
        }
    }
}
