// Tests the parts of the stores that need no server.

import ApusCluster
import ApusProtocol
import ApusSystem
import Glibc
import Testing

@testable import ApusArchive

@Suite struct `The stores of an archive` {
    @Test(arguments: [
        ("[other]\nid = x\n[default] # ours\nid = a/b=\n; id = z\n[last]\nid = y", "default", "id"),
        ("export ID=\"a/b=\"", "", "id"), ("ID='a/b='", "", "id"),
        ("[profile  p]\ns3 =\n  id = a/b= ; note\nid = x", "profile p", "s3.id"),
    ])
    func `read the files of the AWS tools`(text: String, section: String, key: String) {
        #expect(ProfileFile(Array(text.utf8)).sections[section]?[key] == "a/b=")
        var random = SeededGenerator(seed: 1)
        for _ in 0..<300 { #expect(ProfileFile(random.damage(Array(text.utf8))).sections.count <= 3) }
    }

    @Test(arguments: ["[default]\n", "", "[other]\naws_session_token=x\n[default]\n"])
    func `take repeated credentials as a whole`(between: String) {
        let old = "[default]\nregion=r\naws_access_key_id=a\naws_secret_access_key=b\naws_session_token=t\n"
        let text = old + between + "aws_access_key_id=c\naws_secret_access_key=d\n"
        #expect(
            ProfileFile(Array(text.utf8)).sections["default"]
                == ["region": "r", "aws_access_key_id": "c", "aws_secret_access_key": "d"]
        )
    }

    /// The names are those of the endpoint rules in the SDKs of AWS.
    @Test(arguments: [
        ("s3", "us-east-2", "s3-fips"), ("sts", "us-east-2", "sts-fips"), ("s3", "us-gov-west-1", "s3-fips"),
        ("sts", "us-gov-west-1", "sts"),
    ])
    func `know the endpoints for FIPS`(service: String, region: String, label: String) throws {
        let path = "/tmp/apus-test-profile-\(UInt64.random(in: 0 ... .max))"
        try Files.replace(path, with: Array("use_fips_endpoint = True\n".utf8))
        defer { unsafe unlink(path) }
        let endpoint = Endpoint(ofAWS: service, region: region, usesFIPS: try AWSProfile(ownFile: path).usesFIPS)
        #expect(endpoint.host == "\(label).\(region).amazonaws.com")
    }

    @Test func `survive damaged responses`() throws {
        let head = Array("HTTP/1.1 403\r\nDate: Fri, 15 Jan 2027 08:00:00 GMT\r\nX-Amz-Bucket-Region: r\r\n".utf8)
        let body = Array("<Error><Code>A</Code><Message>b\r\nc</Message></Error>".utf8)
        let whole = HTTPResponse(status: 403, head: head, body: try Blob(body), failure: nil)
        #expect(whole.date == 1_800_000_000_000)
        var random = SeededGenerator(seed: 2)
        for _ in 0..<1000 {
            let response = HTTPResponse(
                status: 403,
                head: random.damage(head),
                body: try Blob(random.damage(body)),
                failure: nil
            )
            #expect(response.date ?? 0 < 1 << 50)
            #expect(!response.reason.utf8.contains(10))
        }
    }

    @Test(arguments: [
        ("eu-west-1", "amazonaws.com"), ("cn-north-1", "amazonaws.com.cn"), ("eusc-de-east-1", "amazonaws.eu"),
    ])
    func `know the domains of AWS`(region: String, domain: String) {
        #expect(
            "\(Endpoint(ofAWS: "s3", region: region).withBucket(inHost: "b"))" == "https://b.s3.\(region).\(domain)"
        )
    }

    @Test(arguments: [("", 0), ("base/9", 0), ("log/", 0), ("log/2497", 1498), ("log/11", 100), ("notes/0", 1500)])
    func `list a folder after a name`(after: String, skippedCount: Int) throws {
        let store = FolderStore(root: "/tmp/apus-test-store-\(UInt64.random(in: 0 ... .max))")
        let names = (1000..<2500).map { "log/\($0)" }
        try Files.makeFolders(store.root + "/log")
        defer { for name in names + ["log", ""] { unsafe remove("\(store.root)/\(name)") } }
        for name in names { try Files.replace("\(store.root)/\(name)", with: [], syncing: false) }
        var seen: [String] = []
        try store.list("log", after: after) { name in
            seen.append(name)
            return true
        }
        #expect(seen == Array(names.dropFirst(skippedCount)))
    }
}
