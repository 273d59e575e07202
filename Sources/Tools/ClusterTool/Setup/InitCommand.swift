// `apus init` writes the configuration of a cluster for production, with its secret and its passwords.

internal import ApusAdmin
internal import ApusCluster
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
    @Flag(help: "Encrypt all connections, with certificates of a new CA.") var tls = false
    @Option(
        help: .init(
            "A name or IP address of a node or a load balancer, besides the seeds. It may be repeated.",
            valueName: "host"
        )
    )
    var tlsHost: [String] = []
    @Option(
        help: .init(
            "Opens /metrics and the console on this address of a machine, or with 0.0.0.0 on all. It may be repeated.",
            valueName: "address"
        )
    )
    var httpBind: [String] = []
    @Option(
        help: .init(
            "A name by which Prometheus calls a node, besides the seeds and --tls-host. It may be repeated.",
            valueName: "host"
        )
    )
    var httpHost: [String] = []
    @Option(
        help: .init(
            "A user for one program, who may only use this database, such as jobs:8. It may be repeated.",
            valueName: "name:database"
        )
    )
    var app: [String] = []

    private static let programRights = "~* &* +@all -@admin -flushall -swapdb -migrate +module|list +role"

    private var leastNodes: Int { 3 * (replicas + 1) }

    /// Nil if --cache-databases is invalid.
    private var caches: [Int]? { cacheDatabases.map(Self.databases) ?? [] }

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
        guard httpHost.isEmpty || !httpBind.isEmpty else {
            throw ValidationError("--http-host needs --http-bind, such as --http-bind 0.0.0.0.")
        }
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
        let programs = try programs()
        let users =
            [("admin", "~* &* +@all"), ("app", Self.programRights), ("metrics", "+metrics")]
            + programs.map { ($0.name, Self.rights(in: $0.databases)) }
        let passwords = users.map { _ in randomID() }
        let userLines = zip(users, passwords).map { "user \($0.0) on >\($1) \($0.1)" }
        var files = ["apus.conf": try text(in: folder, userLines), "cluster-secret": randomID() + randomID()]
        for (user, password) in zip(users, passwords) { files["\(user.0)-password"] = password }
        let certified =
            tls
            ? try hosts(
                besides: tlsHost + ["localhost", "127.0.0.1", "::1"]
                    + httpAddresses.filter { !Self.wildcards.contains($0) }
            ).resolved() : nil
        if let certified { files.merge(try certificates(for: certified.hosts)) { $1 } }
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
        let start = "apus server \(shellWord("\(folder)/apus.conf")) --dir ."
        print("Start \(nodes ?? leastNodes) nodes with `\(start)`, each in an empty folder of its own.")
        for (name, databases) in programs {
            let url = "redis\(tls ? "s" : "")://\(name):PASSWORD@HOST:\(port + 2000)/\(databases[0])"
            print("The program \(name) connects to \(url), with the password in \(name)-password.")
        }
        if !httpBind.isEmpty {
            print("Prometheus scrapes port \(port + 1000) of each node as the user metrics, with metrics-password.")
            if !tls { print("Warning: without --tls, the passwords of the console and /metrics travel as plain text.") }
        }
        if let certified {
            print(
                "Give ca.crt to the clients. Move ca.key out of the folder, away from the nodes: apus cert needs it to renew node.crt, which lasts \(Cert.longestDays) days."
            )
            Cert.report(certified.hosts, unresolved: certified.unresolved)
        }
        if archiveUrl == nil { print("Warning: the cluster has no backup until you set archive-url.") }
        if replicas < 2 {
            print("Warning: with fewer than 2 replicas there is no write quorum, so a failure can lose writes.")
        }
    }

    /// The users of --app, each with at least one database.
    private func programs() throws -> [(name: String, databases: [Int])] {
        var taken: Set = ["default", "admin", "app", "metrics", "replica"]
        return try app.map { text in
            let name = String(text.prefix { $0.isASCII && ($0.isLetter || $0.isNumber || "-_.".contains($0)) })
            guard text.hasPrefix(name + ":"), name.first.map("-.".contains) == false, name.count <= 64,
                let numbers = Self.databases(in: String(text.dropFirst(name.count + 1)))
            else {
                throw ValidationError(
                    "--app needs a name of letters, digits and hyphens, and a database from 0 to 15, such as jobs:8."
                )
            }
            guard taken.insert(name).inserted else {
                throw ValidationError(
                    "--app cannot make a second user \(name). Choose another name, or list its databases, as in jobs:8,9."
                )
            }
            return (name, numbers)
        }
    }

    /// The search indexes cover database 0, but a client can list and describe them from any database.
    private static func rights(in databases: [Int]) -> String {
        "\(programRights)\(databases.contains(0) ? "" : " -@search") db=\(databases.map { "\($0)" }.joined(separator: ","))"
    }

    /// Returns nil unless the text names some databases of the gateway.
    private static func databases(in text: String) -> [Int]? {
        guard let list = DatabaseRanges(parsing: Array(text.utf8)), let last = list.ranges.last,
            last.upperBound < DatabaseCounts.ofGateway
        else { return nil }
        return list.ranges.flatMap { $0 }
    }

    /// The hosts of the seeds and of --http-host, and further ones.
    private func hosts(besides further: [String]) throws -> HostList {
        let seeds = try HostList(addresses.map { String($0.prefix { $0 != "@" }) }, option: "--seeds").hosts
        let scraped = try HostList(httpHost, option: "--http-host").hosts
        return try HostList(further + seeds + scraped, option: "--tls-host")
    }

    private func certificates(for hosts: Set<String>) throws -> [String: String] {
        let authority = try IssuedCertificate(authority: "Apus authority \(randomID().prefix(8))", days: 3650)
        let node = try IssuedCertificate(hosts: hosts, days: Cert.longestDays, by: authority)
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

            """
    }

    private static let wildcards = ["0.0.0.0", "::"]

    private var httpAddresses: [String] {
        httpBind.flatMap { $0.split { $0 == "," || $0 == " " } }.map { String($0.drop { $0 == "-" }) }
            .map { ["*": "0.0.0.0", "::*": "::"][$0] ?? $0 }
    }

    private func httpLines() throws -> String {
        guard !httpBind.isEmpty else {
            return "# The console and /metrics serve other machines only with `http-bind` and `http-hosts`."
        }
        let given = httpAddresses.compactMap(IPAddress.canonical)
        let areWildcards = Set(given.map(Self.wildcards.contains))
        guard given.count == httpAddresses.count, areWildcards.count == 1 else {
            throw ValidationError("--http-bind needs IP addresses of the machines, or only 0.0.0.0 or :: for all.")
        }
        // A machine skips an address with a hyphen if that is not its own.
        let binds = Set(given + (areWildcards == [true] ? [] : ["127.0.0.1"])).sorted().map { "-" + $0 }
        let names = try hosts(besides: tlsHost).names
        if let pattern = httpHost.first(where: { $0.contains("*") }) {
            throw ValidationError("--http-host needs whole names, and '\(pattern)' is a pattern.")
        }
        // The directive takes only 16 words, but a word may be a list.
        return """
            # The console and /metrics answer other machines that call a node by its address, or by one of these names.
            http-bind \(binds.joined(separator: " "))
            \(try line("http-hosts", [names.joined(separator: ",")]))
            """
    }

    /// The recommended settings, with the caches taken out of the databases for queues.
    private var recommendedLines: String {
        let caches = caches ?? []
        let queues = RecommendedSetting.queues.filter { !caches.contains($0) }
        let protected = (cache || caches.isEmpty ? [] : (0..<8).filter { !caches.contains($0) }) + queues
        let own = ["single-shard-databases": Self.list(queues), "noeviction-databases": Self.list(protected)]
        return RecommendedSetting.all.compactMap { setting in
            let holds = [.twoReplicas: replicas >= 2, .tls: tls][setting.condition] ?? true
            guard let value = own[setting.name] ?? (holds ? setting.value : setting.otherwise) else { return nil }
            return (setting.reason.map { "# \($0)\n" } ?? "") + "\(setting.name) \(value)"
        }
        .joined(separator: "\n")
    }

    private var cacheLines: String {
        guard let caches, !caches.isEmpty else { return "" }
        return """
            # The writes of a cache wait for no replica, and its commands keep their order only on each key.
            cache-databases \(Self.list(caches))

            """
    }

    private static func list(_ numbers: [Int]) -> String {
        numbers.isEmpty ? "\"\"" : DatabaseRanges(numbers.map { $0...$0 }).description
    }

    private func text(in folder: String, _ userLines: [String]) throws -> String {
        let isLocal = addresses.allSatisfy { $0.hasPrefix("127.0.0.1:") || $0.hasPrefix("localhost:") }
        let replicaPassword = randomID()
        return """
            \(Configuration.sharedFileHeading) Nodes on one machine need other ports, and each node needs its own `dir`.
            # Changes through a gateway last by themselves. CONFIG REWRITE on a node would write its ports and `dir` here.
            bind \(isLocal ? "127.0.0.1" : "* -::*")
            \(tls ? "tls-" : "")port \(port)
            \(try httpLines())
            http-port \(port + 1000)
            # On this port, the cluster looks like one server.
            gateway-\(tls ? "tls-" : "")port \(port + 2000)
            \(try encryption(in: folder))
            # Give each machine its `availability-zone`.
            \(try line("cluster-autopilot-nodes", ["\(nodes ?? leastNodes)"]))
            cluster-autopilot-replicas \(replicas)
            \(try line("cluster-seeds", addresses))
            \(try line("cluster-secret-file", ["\(folder)/cluster-secret"]))

            \(try line("maxmemory", [MemorySize(option: maxmemory).spelling]))
            \(evictsKeys ? "" : "# ")maxmemory-policy allkeys-lru
            \(cacheLines)# With this limit for each queue, one that grows cannot take the memory of the other databases.
            # database-maxmemory 8-15 250mb
            \(try archiveUrl.map { try line("archive-url", [$0]) } ?? "# archive-url s3://bucket/prefix")

            \(recommendedLines)

            user default off
            \(userLines.joined(separator: "\n"))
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
