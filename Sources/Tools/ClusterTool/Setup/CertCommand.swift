// `apus cert` replaces node.crt of `apus init --tls`. The key stays, so a node never finds two files that do not match.

internal import ApusAdmin
internal import ApusConfiguration
internal import ApusProtocol
internal import ApusSystem
internal import ArgumentParser
internal import Glibc

struct Cert: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cert",
        _superCommandName: "apus",
        abstract: "Renews the certificate of `apus init --tls`, and adds machines or load balancers to it.",
        discussion: "Only node.crt changes. Clients keep their ca.crt, and running nodes need no restart."
    )

    @Argument(help: "The folder with node.crt and ca.crt.", completion: .directory) var folder = "."
    @Option(help: .init("A further name or IP address. It may be repeated.", valueName: "host"))
    var tlsHost: [String] = []
    @Option(help: .init("A name or IP address to take out. It may be repeated.", valueName: "host"))
    var removeHost: [String] = []
    @Option(help: .init("The key of the CA. (default: ca.key in the folder)", valueName: "file"))
    var caKey: String?
    @Option(help: "How long the certificate lasts.") var days = Cert.longestDays

    /// Some systems refuse a certificate that is valid for longer.
    static let longestDays = 820

    func validate() throws {
        guard (1...Self.longestDays).contains(days) else {
            throw ValidationError("--days must be between 1 and \(Self.longestDays).")
        }
    }

    func run() throws {
        let added = try HostList(tlsHost, option: "--tls-host")
        let removed = try HostList(removeHost, option: "--remove-host").hosts
        let (path, authorityPath) = ("\(folder)/node.crt", "\(folder)/ca.crt")
        let former = try IssuedCertificate(file: path)
        let authority = try IssuedCertificate(file: authorityPath, keyFile: caKey ?? "\(folder)/ca.key")
        guard former.isSigned(by: authority), let present = former.hosts else {
            throw AdminError("`apus init` has not made \(path) with \(authorityPath). Renew it with the tool that has.")
        }
        if let host = removed.subtracting(present).min() {
            throw AdminError("\(path) is not for \(host), but for \(present.sorted().joined(separator: ", ")).")
        }
        let days = min(days, authority.remainingDays)
        guard days > 0 else {
            throw AdminError(
                "\(authorityPath) has no full day left. security.md in the manual says how to replace the CA."
            )
        }
        let (resolved, unresolved) = added.resolved()
        let hosts = present.union(resolved).subtracting(removed)
        guard !hosts.isEmpty else { throw AdminError("The certificate needs at least one host.") }
        let renewed = try IssuedCertificate(hosts: hosts, days: days, by: authority, renewing: former)
        try Self.replace(path, with: renewed.text())
        print("Wrote \(path), which lasts \(counted(days, "day")).")
        Self.report(hosts, unresolved: unresolved)
        if days < self.days { print("Warning: the CA certificate expires then. security.md says how to replace it.") }
        print("Copy node.crt to the same path on each machine. \(reloadAdvice)")
    }

    /// Tells what a new certificate covers.
    static func report(_ hosts: Set<String>, unresolved: [String]) {
        print("node.crt is for \(hosts.sorted().joined(separator: ", ")).")
        print(
            "Cluster clients need the IP address of each node in it. To add one, see --tls-host in `apus cert --help`."
        )
        guard !unresolved.isEmpty else { return }
        let names = unresolved.joined(separator: ", ")
        print("Warning: no address was found for \(names). Add the addresses of those that are nodes.")
    }

    /// Keeps a symbolic link, and the owner of the file: root may renew a file that only the service can read.
    private static func replace(_ path: String, with text: String) throws {
        var (status, room) = (stat(), [CChar](repeating: 0, count: Int(PATH_MAX)))
        guard unsafe stat(path, &status) == 0, unsafe realpath(path, &room) != nil else {
            throw SystemError("stat \(path)")
        }
        let target = room.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)).text
        try Files.replace(target, with: Array((text + "\n").utf8))
        guard unsafe chown(target, status.st_uid, status.st_gid) != 0 else { return }
        print("Warning: \(path) has a new owner. Check that the nodes can read it.")
    }

    /// The file of version 1.3 lacks `tls-auto-reload-interval`.
    private var reloadAdvice: String {
        let text = Files.read("\(folder)/apus.conf") ?? []
        let lines = SavedText.lines(of: text, hasQuotes: true).compactMap(splitArguments)
        func value(_ name: String) -> String? { lines.last { $0.count > 1 && $0[0].text == name }?[1].text }
        if let interval = value("tls-auto-reload-interval"), interval != "0" {
            return "Running nodes load it by themselves (tls-auto-reload-interval \(interval))."
        }
        guard let seed = value("cluster-seeds")?.prefix(while: { $0 != "@" }), let file = value("tls-cert-file") else {
            return "A running node loads it when CONFIG SET gives tls-cert-file its path again."
        }
        let words =
            ["apus", "cluster", "call", "--node", String(seed), "--cacert", "\(folder)/ca.crt", "--user", "admin"]
            + ["--password-file", "\(folder)/admin-password", "CONFIG", "SET", "tls-cert-file", file]
        return "Then let the nodes load it with `\(words.map(shellWord).joined(separator: " "))`."
    }
}
