// `apus init` writes the configuration of a cluster for production, with its secret and its passwords.

internal import ApusAdmin
internal import ApusConfiguration
internal import ApusProtocol
internal import ApusSystem
internal import ArgumentParser

struct Init: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "init",
        _superCommandName: "apus",
        abstract: "Writes one configuration for all nodes of a cluster, with a new secret and new passwords."
    )

    @Argument(help: "The folder for the files. Copy it to the same path on each machine.", completion: .directory)
    var folder: String?
    @Option(
        parsing: .upToNextOption,
        help: .init(
            "Some nodes through which all find each other. (default: this machine only)",
            valueName: "host[:port]"
        )
    )
    var seeds: [String] = []
    @Option(help: "The replicas of each primary. With fewer than 2, writes wait for no replica.") var replicas = 2
    @Option(help: "The nodes that must have met before the cluster forms. (default: enough for three shards)")
    var nodes: Int?
    @Option(help: "The port for cluster clients. The console is 1000 higher, and the gateway 2000.") var port = 7000
    @Option(help: .init("The memory of each node.", valueName: "size")) var maxmemory = "1gb"
    @Flag(help: "At --maxmemory, evict keys of the databases 0 to 7. Those of 8 to 15 always stay.") var cache = false
    @Option(
        help: .init(
            "The databases that are caches, such as 0-3. They are faster, and a crash can lose their last writes. At --maxmemory, their keys are evicted.",
            valueName: "list"
        )
    )
    var cacheDatabases: String?
    @Option(help: .init("The continuous backup: file:///folder or s3://bucket/prefix.", valueName: "url"))
    var archiveUrl: String?
    @Flag(help: "Encrypt all connections, with certificates of a new authority.") var tls = false
    @Option(
        help: .init(
            "A name or IP address of a node or a load balancer, besides the seeds. It may be repeated.",
            valueName: "host"
        )
    )
    var tlsHost: [String] = []

    /// Some systems refuse a certificate that is valid for longer.
    private static let certificateDays = 820

    private var leastNodes: Int { 3 * (replicas + 1) }

    /// Nil if --cache-databases is invalid.
    private var caches: [Int]? {
        guard let cacheDatabases else { return [] }
        guard let list = DatabaseRanges(parsing: Array(cacheDatabases.utf8)), let last = list.ranges.last,
            last.upperBound < DatabaseCounts.ofGateway
        else { return nil }
        return list.ranges.flatMap { $0 }
    }

    private var addresses: [String] {
        let hosts =
            seeds.isEmpty ? ["127.0.0.1"] : seeds.flatMap { $0.split { $0 == "," || $0 == " " }.map(String.init) }
        return hosts.map { $0.contains(":") && !$0.hasSuffix("]") ? $0 : "\($0):\(port)" }
    }

    private var evictsKeys: Bool { cache || cacheDatabases != nil }

    func validate() throws {
        guard caches != nil else {
            throw ValidationError("--cache-databases needs numbers or ranges from 0 to 15, such as 0-3 or 1,4-5.")
        }
        guard tls || tlsHost.isEmpty else { throw ValidationError("--tls-host needs --tls.") }
        guard folder != nil || seeds.count <= 1 else {
            throw ValidationError("Name the folder, or `.`, before --seeds, which takes all the words after it.")
        }
        guard (0...100).contains(replicas) else { throw ValidationError("--replicas must be between 0 and 100.") }
        guard (1...55_535).contains(port) else { throw ValidationError("--port must be between 1 and 55535.") }
        guard nodes ?? leastNodes >= leastNodes else {
            throw ValidationError(
                "Three shards need \(leastNodes) nodes. For a smaller cluster, see --replicas, or single-shard.md in the manual."
            )
        }
    }

    func run() throws {
        let base = Files.workingDirectory() ?? "."
        let folder = folder.map { $0 == "." ? base : $0.hasPrefix("/") ? $0 : "\(base)/\($0)" } ?? base
        let passwords = ["admin": randomID(), "app": randomID(), "metrics": randomID()]
        var files = ["apus.conf": try text(in: folder, passwords), "cluster-secret": randomID() + randomID()]
        for (user, password) in passwords { files["\(user)-password"] = password }
        if tls { files.merge(try certificates()) { $1 } }
        if let name = files.keys.sorted().first(where: { Files.modificationTime("\(folder)/\($0)") != nil }) {
            throw AdminError("\(folder)/\(name) exists, so no file was written. Name another folder.")
        }
        try Files.makeFolders(folder)
        for (name, text) in files {
            try Files.replace(
                "\(folder)/\(name)",
                with: Array((text + "\n").utf8),
                mode: name.hasSuffix(".crt") ? 0o644 : 0o600
            )
        }
        print("Wrote \(files.keys.sorted().joined(separator: ", ")) in \(folder).")
        let start = "apus server \(folder)/apus.conf --dir FOLDER"
        print("Start \(nodes ?? leastNodes) nodes with `\(start)`, each with a folder of its own.")
        if tls {
            print(
                "Give ca.crt to the clients. Move ca.key out of the folder, away from the nodes: it renews node.crt, which lasts \(Self.certificateDays) days."
            )
        }
        if archiveUrl == nil { print("Warning: the cluster has no backup until you set archive-url.") }
        if replicas < 2 {
            print("Warning: with fewer than 2 replicas there is no write quorum, so a failure can lose writes.")
        }
    }

    private func certificates() throws -> [String: String] {
        let hosts = Set(addresses.compactMap { NodeAddress($0)?.host } + tlsHost + ["localhost", "127.0.0.1", "::1"])
        if let bad = hosts.first(where: {
            $0.isEmpty || !$0.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "*.:-_".contains($0)) }
        }) {
            throw ValidationError("--tls-host needs a host name or an IP address, and '\(bad)' is neither.")
        }
        let authority = try IssuedCertificate(authority: "Apus authority \(randomID().prefix(8))", days: 3650)
        let node = try IssuedCertificate(
            node: "Apus node",
            hosts: hosts.sorted(),
            days: Self.certificateDays,
            by: authority
        )
        return try [
            "ca.crt": authority.text(), "ca.key": authority.text(ofKey: true), "node.crt": node.text(),
            "node.key": node.text(ofKey: true),
        ]
    }

    private func encryption(in folder: String) throws -> String {
        guard tls else { return "" }
        return """

            # All connections are encrypted, also those of the console and /metrics. Clients need ca.crt and their password.
            port 0
            \(try line("tls-cert-file", ["\(folder)/node.crt"]))
            \(try line("tls-key-file", ["\(folder)/node.key"]))
            \(try line("tls-ca-cert-file", ["\(folder)/ca.crt"]))
            tls-auth-clients no
            tls-cluster yes
            tls-replication yes

            """
    }

    private var databaseLines: String {
        func list(_ numbers: [Int]) -> String {
            numbers.isEmpty ? "\"\"" : DatabaseRanges(numbers.map { $0...$0 }).description
        }
        let caches = caches ?? []
        let queues = (8..<DatabaseCounts.ofGateway).filter { !caches.contains($0) }
        let protected = (cache || caches.isEmpty ? [] : (0..<8).filter { !caches.contains($0) }) + queues
        let cacheLines = """
            # The writes of a cache wait for no replica, and its commands keep their order only on each key.
            cache-databases \(list(caches))

            """
        return (caches.isEmpty ? "" : cacheLines) + """
            # The gateway has 16 databases. Each of these is for job queues: it is whole on one shard, and never evicted.
            single-shard-databases \(list(queues))
            noeviction-databases \(list(protected))
            # With this limit for each queue, one that grows cannot take the memory of the other databases.
            # database-maxmemory 8-15 250mb
            """
    }

    private func text(in folder: String, _ passwords: [String: String]) throws -> String {
        func user(_ name: String) -> String { "user \(name) on >\(passwords[name] ?? randomID())" }
        let isLocal = addresses.allSatisfy { $0.hasPrefix("127.0.0.1:") || $0.hasPrefix("localhost:") }
        let replicaPassword = randomID()
        return """
            \(Configuration.sharedFileHeading) Nodes on one machine need other ports, and each node needs its own `dir`.
            # Changes through a gateway last by themselves. CONFIG REWRITE on a node would write its ports and `dir` here.
            bind \(isLocal ? "127.0.0.1" : "* -::*")
            \(tls ? "tls-" : "")port \(port)
            # The console and /metrics listen only on this machine, unless you set `http-bind`.
            http-port \(port + 1000)
            # On this port, the cluster looks like one server.
            gateway-\(tls ? "tls-" : "")port \(port + 2000)
            \(try encryption(in: folder))
            # The nodes form, heal and balance their cluster. Give each machine its `availability-zone`.
            cluster-enabled yes
            cluster-autopilot yes
            \(try line("cluster-autopilot-nodes", ["\(nodes ?? leastNodes)"]))
            cluster-autopilot-replicas \(replicas)
            \(try line("cluster-seeds", addresses))
            \(try line("cluster-secret-file", ["\(folder)/cluster-secret"]))
            shutdown-on-sigterm failover
            # A dead primary is replaced after three seconds. With two or more replicas, all nodes vote, so that the
            # cluster outlasts two dead primaries.
            cluster-node-timeout 3000
            cluster-voters \(replicas >= 2 ? "all" : "primaries")
            # A shard that is down does not stop the others.
            cluster-require-full-coverage no

            # A reply waits until so many replicas have the write, so that a failover loses none.
            replica-write-quorum \(replicas >= 2 ? 1 : 0)
            appendonly yes
            \(try line("maxmemory", [MemorySize(option: maxmemory).spelling]))
            \(evictsKeys ? "" : "# ")maxmemory-policy allkeys-lru
            \(try archiveUrl.map { try line("archive-url", [$0]) } ?? "# archive-url s3://bucket/prefix")

            \(databaseLines)

            # Libraries look at the version: the client-side cache of redis-py refuses one below 7.4.
            compatible-version 8.8
            # Valkey and Redis 7 can load the files. Remove this line if Redis 8 must load expiring hash fields.
            rdb-min-version 10

            user default off
            \(user("admin")) ~* &* +@all
            \(user("app")) ~* &* +@all -@admin -flushall -swapdb -migrate +module|list +role
            \(user("metrics")) +metrics
            user replica on >\(replicaPassword) +psync +replconf +ping +cluster|syncslots
            masteruser replica
            masterauth \(replicaPassword)
            """
    }

    /// Returns the line of a directive, or throws if a server would refuse its value.
    private func line(_ name: String, _ values: [String]) throws -> String {
        var trial = Configuration()
        do {
            try trial.change([(Array(name.utf8), Array(values.joined(separator: " ").utf8))], allowsProtected: true) {
                _,
                _,
                _ in
            }
        } catch {
            guard case .refused(_, let reason) = error else { throw error }
            throw ValidationError("The value of \(name) is invalid: \(reason)")
        }
        if name == "maxmemory", evictsKeys, trial.maxMemory == 0 {
            let option = cache ? "--cache" : "--cache-databases"
            throw ValidationError("\(option) needs a --maxmemory above 0, because keys are evicted only at that limit.")
        }
        let words = values.map { value in
            let text = quoted(Array(value.utf8)).text
            return text == "\"\(value)\"" && !value.isEmpty && !value.contains(where: " '".contains) ? value : text
        }
        return ([name] + words).joined(separator: " ")
    }
}
