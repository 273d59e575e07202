// The roles in ACL LIST or in an ACL file that a server has written, and who holds them.

package import ApusLink
internal import ApusProtocol

package struct RoleList: Sendable {
    /// ACL SETROLE has no `reset`.
    static let resetRules = ["clearselectors", "resetkeys", "resetchannels", "alldbs", "-@all"]

    /// By the name of the role.
    package private(set) var rules: [String: [[UInt8]]] = [:]
    private var held: [[UInt8]: [String]] = [:]

    package init(file: [UInt8]) {
        for line in ACLFile.lines(of: "role", in: file) {
            rules[line[0].text] = line.dropFirst().filter { $0.text != "alldbs" }
        }
        for line in ACLFile.lines(of: "user", in: file) {
            guard let list = line.dropFirst().last(where: { $0.starts(with: "role=".utf8) }) else { continue }
            held[line[0]] = list.text.dropFirst(5).split(separator: ",").map(String.init)
        }
    }

    init(_ list: Reply) { self.init(file: ACLFile.bytes(of: list)) }

    package var names: [String] { rules.keys.sorted() }

    package func names(heldBy users: some Sequence<[UInt8]>) -> Set<String> { Set(users.flatMap { held[$0] ?? [] }) }

    func line(of name: String) -> [UInt8] {
        Array((["role".requestBytes, name.requestBytes] + (rules[name] ?? [])).joined(separator: [UInt8(ascii: " ")]))
    }

    /// Gives a server exactly this role.
    package func request(setting name: String) -> Request {
        Request(words: (["ACL", "SETROLE", name] + Self.resetRules).map(\.requestBytes) + (rules[name] ?? []))
    }
}
