// The options that say where the cluster is, and how to log in.

internal import ApusAdmin
internal import ApusServer
internal import ArgumentParser
internal import Glibc

struct CommonOptions: ParsableArguments {
    @Option(
        name: .shortAndLong,
        help: .init("Any node of the cluster. (default: $APUS_NODE, or 127.0.0.1:6379)", valueName: "address")
    )
    var node: NodeAddress?

    @Option(help: "The ACL user. The password is read from $APUS_PASSWORD, $REDISCLI_AUTH or --password-file.")
    var user: String?

    @Option(help: .init("A file whose first line is the password.", valueName: "file"), completion: .file())
    var passwordFile: String?

    @Flag(help: "Connect with TLS.")
    var tls = false

    @Option(
        help: .init("The authority that has signed the certificates of the nodes.", valueName: "file"),
        completion: .file()
    )
    var cacert: String?

    @Option(help: .init("The certificate of this client.", valueName: "file"), completion: .file())
    var cert: String?

    @Option(help: .init("The private key of this client.", valueName: "file"), completion: .file())
    var key: String?

    @Option(help: .init("How long a node may take to answer.", valueName: "seconds"))
    var timeout = 30

    @Flag(help: "Print the result as JSON, and all else to the standard error.")
    var json = false

    func validate() throws {
        guard (1...86400).contains(timeout) else { throw ValidationError("--timeout must be from 1 to 86400.") }
    }

    /// - Parameter fallback: the entry node if neither `--node` nor the environment names one.
    func cluster(at explicit: NodeAddress? = nil, or fallback: NodeAddress? = nil) throws -> RemoteCluster {
        let inherited = try environment("APUS_NODE").map { text in
            guard let address = NodeAddress(text) else {
                throw ValidationError("APUS_NODE is no address such as host:port.")
            }
            return address
        }
        let password =
            try Login.password(in: passwordFile)
            ?? (environment("APUS_PASSWORD") ?? environment("REDISCLI_AUTH")).map { Array($0.utf8) }
        let access = try Login(user: user, password: password, tls: tls, cacert: cacert, cert: cert, key: key).access(
            timeout: timeout
        )
        return RemoteCluster(
            entry: explicit ?? node ?? inherited ?? fallback ?? NodeAddress(host: "127.0.0.1", port: 6379),
            access
        )
    }
}

struct Login {
    let user: String?
    let password: [UInt8]?
    let tls: Bool
    let cacert: String?
    let cert: String?
    let key: String?

    static func password(in path: String?) throws -> [UInt8]? {
        guard let path else { return nil }
        guard let bytes = Files.read(path) else {
            throw AdminError("Cannot read \(path): \(SystemError("open").reason).")
        }
        let text = bytes.starts(with: [0xEF, 0xBB, 0xBF]) ? bytes.dropFirst(3) : bytes[...]
        return Array(text.prefix { $0 != UInt8(ascii: "\n") && $0 != UInt8(ascii: "\r") })
    }

    func access(timeout: Int) throws -> Access {
        var access = Access()
        (access.user, access.password, access.timeoutMilliseconds) = (user, password, timeout * 1000)
        guard tls || cacert != nil || cert != nil || key != nil else { return access }
        guard let cacert else {
            throw ValidationError("TLS needs the authority's certificate (--cacert or --source-cacert).")
        }
        access.connector = try Connector(authorityFile: cacert, certificateFile: cert ?? "", keyFile: key ?? cert ?? "")
        return access
    }
}

/// Returns nil if the variable is missing or empty.
func environment(_ name: String) -> String? {
    guard let value = unsafe getenv(name), unsafe value.pointee != 0 else { return nil }
    return unsafe String(cString: value)
}

extension NodeAddress: ExpressibleByArgument {
    package init?(argument: String) { self.init(argument) }
}

extension SlotMeasure: ExpressibleByArgument {}
