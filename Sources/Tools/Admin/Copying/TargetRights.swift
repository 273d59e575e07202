// Finds out what the user may do on the primaries of a cluster. A server checks the rights for a command before its arguments,
// so the writes here have arguments with which they fail.

internal import ApusLink
internal import ApusProtocol

struct TargetRights: Sendable {
    /// Whether the user may read the keys back.
    private(set) var mayVerify = true
    /// The primaries on which the user may write only some keys.
    private var restricted: [NodeAddress] = []
    private let owners: [NodeAddress]
    private let access: Access

    var areKeysRestricted: Bool { !restricted.isEmpty }

    /// Throws unless the user may run RESTORE, and the command with which the copy flushes.
    init(on owners: [NodeAddress], _ access: Access, _ options: CopyOptions) throws {
        self.owners = owners
        self.access = access
        let key = "\(UInt64.random(in: 0 ... .max))"
        for owner in owners {
            if options.flushes {
                try require([[options.databases.isWhole ? "FLUSHALL" : "FLUSHDB", "NEVER"]], on: owner)
            }
            let requests: [Request] = [["RESTORE", key, 0, ""], ["DUMP", key]]
            let refusals = try refusals(of: requests, on: owner)
            // The refusal of a command names it, and that of a key does not.
            func namesCommand(_ index: Int) -> Bool {
                refusals[index]?.split(separator: "'").contains { $0.uppercased() == requests[index].title } == true
            }
            if namesCommand(0) { try require([requests[0]], on: owner) }
            if refusals[0] != nil { restricted.append(owner) }
            if namesCommand(1) || refusals[1] != nil && refusals[0] == nil { mayVerify = false }
        }
    }

    func require(keys: [Key]) throws {
        for owner in restricted where !keys.isEmpty {
            let refusals = try refusals(of: keys.map { ["RESTORE", $0.name, 0, ""] }, on: owner)
            guard let index = refusals.firstIndex(where: { $0 != nil }) else { continue }
            throw AdminError("\(owner) does not let this user write the key \(keys[index]).", cause: .access)
        }
    }

    func requireOnAll(_ requests: [Request]) throws { for owner in owners { try require(requests, on: owner) } }

    private func require(_ requests: [Request], on owner: NodeAddress) throws {
        for case (let request, let refusal?) in zip(requests, try refusals(of: requests, on: owner)) {
            throw AdminError("\(owner) refuses \(request.title): \(refusal)", cause: .access)
        }
    }

    /// Nil for each request that is allowed.
    private func refusals(of requests: [Request], on owner: NodeAddress) throws -> [String?] {
        let connection = try Connection(to: owner, access)
        // A command that is only queued does not wait for a pause or a write quorum.
        _ = try connection.attempt("MULTI")
        return try connection.pipeline(requests).map { $0.errorKind == .noPermission ? $0.error : nil }
    }
}
