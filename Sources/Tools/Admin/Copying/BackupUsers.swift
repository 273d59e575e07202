// The users and roles in a backup from an archive. A restore creates those that are missing. It changes no other,
// because that could lock out the clients and the nodes themselves.

internal import ApusLink
internal import ApusProtocol
internal import ApusSystem

struct BackupUsers: Sendable {
    static let file = "users.acl"

    /// The name and the rules of each.
    private var lines: [[[UInt8]]]
    private let roles: RoleList
    private var roleNames: [String]

    init(_ file: [UInt8]) {
        roles = RoleList(file: file)
        roleNames = roles.names
        lines = ACLFile.lines(of: "user", in: file)
    }

    /// Returns nil if the backup has none.
    init?(of manifest: BackupManifest, in folder: String) throws {
        guard let digest = manifest.usersSHA256 else { return nil }
        guard let file = Files.read("\(folder)/\(Self.file)"), try Self.digest(of: file) == digest else {
            throw AdminError("\(folder)/\(Self.file) is missing or damaged: its checksum differs from the manifest.")
        }
        self.init(file)
    }

    static func digest(of file: [UInt8]) throws -> String {
        let digest = try FileDigest()
        digest.update(with: file[...])
        return digest.finish()
    }

    var names: [String] { lines.map { $0[0].text } }

    var plan: [String] {
        [("roles", roleNames), ("users", names)].filter { !$1.isEmpty }.map { "Create the \($0) \(listed($1))." }
    }

    /// Drops the users and roles that a node has, or may have. Returns a remark if some of them differ.
    mutating func keepMissing(on nodes: [ServerSettings]) -> [String] {
        func isMissing(_ line: [[UInt8]]) -> Bool { nodes.allSatisfy { $0.userNames?.contains(line[0].text) == false } }
        let differing = lines.filter { line in
            !isMissing(line) && !nodes.allSatisfy { $0.has(user: line) }
        }
        lines = lines.filter(isMissing)
        roleNames.removeAll { name in nodes.contains { $0.userNames == nil || $0.roles.rules[name] != nil } }
        let differingRoles = roles.names.filter { name in
            !roleNames.contains(name) && nodes.contains { $0.roles.rules[name] != roles.rules[name] }
        }
        return [("roles", differingRoles), ("users", differing.map { $0[0].text })].filter { !$1.isEmpty }.map {
            "These \($0) stay as they are, although \(Self.file) has other rules for them: \(listed($1))."
        }
    }

    func create(in cluster: RemoteCluster, remedy: String = "Pass --no-users to restore the rest.") throws {
        guard !lines.isEmpty || !roleNames.isEmpty else { return }
        let nodes = try cluster.survey().nodes.filter(\.isUp)
        func send(_ request: Request, about subject: String) throws {
            let shared = Request(words: ["CLUSTER", "EVERYWHERE"].map(\.requestBytes) + request.words)
            guard try cluster.connection(to: nodes[0]).pipeline([shared])[0].error != nil else { return }
            for node in nodes {
                guard let error = try cluster.connection(to: node).pipeline([request])[0].error else { continue }
                throw AdminError("\(node.address) refuses the \(subject): \(error) \(remedy)")
            }
        }
        for name in roleNames { try send(roles.request(setting: name), about: "role \(name)") }
        for line in lines {
            let words = ["ACL", "SETUSER"].map(\.requestBytes) + [line[0], "reset".requestBytes] + line.dropFirst()
            try send(Request(words: words), about: "user \(line[0].text)")
        }
    }
}
