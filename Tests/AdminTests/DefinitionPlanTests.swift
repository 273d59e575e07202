import ApusCoordination
import ApusLink
import ApusProtocol
import Testing

@testable import ApusAdmin

@Suite struct `The definitions of a replaced cluster` {
    func plan(files: [String], archive: [String], hash: String? = "new") -> (requests: [String], remarks: String) {
        var present = DefinitionPlan.Present()
        present.users = Array(files.joined(separator: "\n").utf8)
        let wanted = ClusterDefinitions(users: Array(archive.joined(separator: "\n").utf8), SharedTable(), nil)
        let login = DefinitionPlan.Login(user: Array("admin".utf8), passwordHash: hash, purpose: "you log in")
        let plan = DefinitionPlan(from: present, to: wanted, keeping: [login])
        return (plan.userRequests.map { $0.words.map(\.text).joined(separator: " ") }, plan.remarks.joined())
    }

    @Test func `users follow the archive, and roles come before their users`() {
        let (requests, _) = plan(
            files: ["user app on #revoked +@all", "user gone on", "user same on #b #a", "role old +get"],
            archive: ["user app on #present role=reader", "user same on #a #b", "role reader +get"]
        )

        #expect(
            requests == [
                "ACL SETROLE reader clearselectors resetkeys resetchannels alldbs -@all +get",
                "ACL SETUSER app reset on #present role=reader", "ACL DELUSER gone", "ACL DELROLE old",
            ]
        )
    }

    @Test func `the operator keeps only the password of this login`() {
        let (requests, remarks) = plan(files: ["user admin on #new #x +@all"], archive: ["user admin on #old +@all"])

        #expect(requests == ["ACL SETUSER admin reset on #old +@all #new"] && remarks.contains("To revoke it"))
    }

    @Test(arguments: [["user admin off #new +@all"], ["user admin on #new +get"], ["role boss +get"], []])
    func `an operator whom the archive would lock out stays, with the role`(archive: [String]) {
        let (requests, remarks) = plan(files: ["user admin on #new role=boss", "role boss +@all"], archive: archive)

        #expect(requests.isEmpty && remarks.contains("stays as the new nodes have it"))
    }
}
