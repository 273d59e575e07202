// Combines the options, the URLs and the environment to the way in which the tool logs in to nodes.

internal import ApusAdmin
internal import ApusSystem
internal import ArgumentParser

/// The options count first, then the URLs, and then the environment.
struct Login {
    var user: String?
    var password: String?
    var passwordFile: String?
    /// The names of the environment variables that may have the password.
    var variables: [String]
    var tls = false
    var cacert: String?
    var cert: String?
    var key: String?
    var sni: String?
    var verifiesHostname = false

    /// The options with which another call gets the same access, except for a password on the command line.
    func invocation(of entry: NodeAddress, _ access: Access) -> Invocation {
        let values = [
            ("--user", access.user), ("--password-file", passwordFile), ("--cacert", cacert), ("--cert", cert),
            ("--key", key), ("--sni", sni),
        ]
        let flags = [("--tls", tls), ("--verify-hostname", verifiesHostname)].filter(\.1).map(\.0)
        return Invocation(
            node: entry,
            scheme: access.checksName && cacert == nil ? "rediss://" : "",
            options: values.flatMap { name, value in value.map { [name, $0] } ?? [] } + flags
        )
    }

    /// - Parameter endpoints: the nodes that were named. All get the same user and password.
    func access(to endpoints: [Endpoint], timeout: Int) throws -> Access {
        let urls = try endpoints.map { try $0.credentials }
        let url = urls.first { $0.user != nil || $0.password != nil }
        var access = Access()
        access.user = user ?? url?.user
        access.timeoutMilliseconds = timeout * 1000
        let inherited = variables.lazy.compactMap(environment).first.map { Array($0.utf8) }
        let given = try password.map { Array($0.utf8) } ?? passwordFile.map(PasswordFile.read)
        access.password = given ?? url?.password ?? inherited
        if !urls.contains(where: \.usesTLS), cacert == nil {
            guard tls || verifiesHostname || cert != nil || key != nil || sni != nil else { return access }
            throw ValidationError("TLS needs the CA certificate (--cacert or --source-cacert), or rediss://.")
        }
        // Anyone can get a certificate from the authorities of the system, so only its name proves something.
        access.serverName = sni
        access.checksName = verifiesHostname || cacert == nil
        access.connector = try Connector(authorityFile: cacert, certificateFile: cert ?? "", keyFile: key ?? cert ?? "")
        return access
    }
}
