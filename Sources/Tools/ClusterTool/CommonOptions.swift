// The options that say where the cluster is, and how to log in.

internal import ApusAdmin
internal import ApusCluster
internal import ArgumentParser
internal import Glibc

struct CommonOptions: ParsableArguments {
    @Option(
        name: .shortAndLong,
        help: .init(
            "Any node of the cluster, as host:port or a redis:// or rediss:// URL; also -u. (default: $APUS_NODE, or 127.0.0.1:6379)",
            valueName: "address"
        )
    )
    var node: Endpoint?

    @Option(help: "The ACL user. The password is read from $APUS_PASSWORD, $REDISCLI_AUTH or --password-file.")
    var user: String?

    @Option(
        parsing: .unconditional,
        help: .init("The password; also -a. Other users of this machine can see it.", valueName: "password")
    )
    var pass: String?

    /// The tool gives no such warning, but scripts for redis-cli pass the flag.
    @Flag(help: .hidden)
    var noAuthWarning = false

    @Option(help: .init("A file with the password.", valueName: "file"), completion: .file())
    var passwordFile: String?

    @Flag(help: "Connect with TLS.")
    var tls = false

    @Option(
        help: .init("The CA that has signed the certificates of the nodes.", valueName: "file"),
        completion: .file()
    )
    var cacert: String?

    @Option(help: .init("The certificate of this client.", valueName: "file"), completion: .file())
    var cert: String?

    @Option(help: .init("The private key of this client.", valueName: "file"), completion: .file())
    var key: String?

    @Flag(help: "Check that the certificate of each node has its host name or IP address, or the name of --sni.")
    var verifyHostname = false

    @Option(help: .init("The name under which all nodes are called with TLS.", valueName: "host"))
    var sni: String?

    @Option(help: .init("How long a node may take to answer.", valueName: "seconds"), transform: wholeSeconds)
    var timeout = 30

    @Flag(help: "Print the result as JSON, and all else to the standard error.")
    var json = false

    func validate() throws {
        guard (1...86400).contains(timeout) else { throw ValidationError("--timeout must be from 1 to 86400 seconds.") }
    }

    /// - Parameters:
    ///   - fallback: the entry node if neither `--node` nor the environment names one.
    ///   - others: further nodes of the command line, whose URLs may have the password.
    func cluster(
        at explicit: Endpoint? = nil,
        or fallback: Endpoint? = nil,
        and others: [Endpoint] = [],
        onlyReads: Bool = false
    ) throws
        -> RemoteCluster
    {
        try entrance(at: explicit, or: fallback, and: others).behindGateway(onlyReads: onlyReads)
    }

    /// Like `cluster`, but asks no node, so the entry may be a gateway.
    func entrance(at explicit: Endpoint? = nil, or fallback: Endpoint? = nil, and others: [Endpoint] = []) throws
        -> RemoteCluster
    {
        let inherited = try environment("APUS_NODE").map { text in
            guard let endpoint = Endpoint(argument: text) else {
                throw ValidationError("APUS_NODE is no address such as host:port.")
            }
            return endpoint
        }
        var login = Login(
            user: user,
            password: pass,
            passwordFile: passwordFile,
            variables: ["APUS_PASSWORD", "REDISCLI_AUTH"]
        )
        login.tls = tls
        login.cacert = cacert
        login.cert = cert
        login.key = key
        login.sni = sni
        login.verifiesHostname = verifyHostname
        let named = [explicit ?? node ?? inherited, fallback].compactMap { $0 }
        let entry = try named.first?.address ?? NodeAddress(host: "127.0.0.1", port: 6379)
        var access = try login.access(to: named + others, timeout: timeout)
        access.invocation = login.invocation(of: entry, access)
        Terminal.adopt(access.invocation)
        return RemoteCluster(entry: entry, access)
    }
}

/// Returns nil if the variable is missing or empty.
func environment(_ name: String) -> String? {
    guard let value = unsafe getenv(name), unsafe value.pointee != 0 else { return nil }
    return unsafe String(cString: value)
}

extension SlotMeasure: ExpressibleByArgument {}

extension SlotSet {
    /// Parses slots and ranges, such as `0-99,5461`.
    init(arguments: [String]) throws {
        self.init()
        for text in arguments.flatMap({ $0.split(separator: ",", omittingEmptySubsequences: false) }) {
            guard let range = SlotSet(range: text) else {
                throw ValidationError("'\(text)' is no slot or range within 0-16383.")
            }
            formUnion(range)
        }
    }
}
