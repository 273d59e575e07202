// Reads the lines of an ACL file that a server has written, or of ACL LIST.

internal import ApusLink
internal import ApusProtocol

enum ACLFile {
    /// Servers of different versions list or omit these rules, with the same meaning.
    static let impliedRules: Set<Substring> = ["sanitize-payload", "skip-sanitize-payload", "resetchannels", "alldbs"]

    /// The rules that decide the rights of a user, in any order.
    static func meaning(of rules: some Sequence<[UInt8]>) -> Set<[UInt8]> {
        Set(rules.filter { !impliedRules.contains($0.text[...]) })
    }

    /// The rules of each user in ACL LIST, by its name. Names and patterns need not be UTF-8.
    static func users(in list: Reply) -> [[UInt8]: [[UInt8]]] {
        Dictionary(lines(of: "user", in: bytes(of: list)).map { ($0[0], Array($0.dropFirst())) }) { $1 }
    }

    static func bytes(of list: Reply) -> [UInt8] { list.elements.flatMap { ($0.bytes ?? []) + [UInt8(ascii: "\n")] } }
    static func words(of line: some Sequence<UInt8>) -> [[UInt8]] {
        line.split(separator: UInt8(ascii: " ")).map(Array.init)
    }

    /// Returns the name and the rules of each line that begins with `kind`, which is `user` or `role`.
    static func lines(of kind: String, in file: [UInt8]) -> [[[UInt8]]] {
        file.split(separator: UInt8(ascii: "\n")).map(words).filter { $0.count > 1 && $0[0].text == kind }
            .map { Array($0.dropFirst()) }
    }
}
