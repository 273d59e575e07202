// Turns the settings of a program into the configuration of a node, by the same rules as the lines of redis.conf.

internal import ApusConfiguration
internal import ApusNodeCommands
internal import ApusServer

extension ApusConfiguration {
    /// Directives whose value is a list of words, in addition to those that redis.conf also splits inside quotes.
    private static let withSeveralWords: Set = ["user", "role", "rename-command", "loadmodule"]

    /// Returns the configuration, and warnings for the log. `folder` is entered.
    func load(in folder: NodeFolder) throws(ApusError) -> (Configuration, warnings: [String]) {
        let all = try (defaults + directives).map { directive throws(ApusError) in try Self.line(of: directive) }
        let environment = LoadingEnvironment(enterDirectory: folder.create)
        var (configuration, warnings): (Configuration, [String])
        do throws(LoadingError) {
            (configuration, warnings) = try Configuration.load([(.standardInput, Array(all.joined()))], in: environment)
        } catch {
            throw .invalidConfiguration(error.summary)
        }
        do throws(Refusal) { configuration.directory = try folder.claim() } catch { throw .startFailed(error.reason) }
        if folder.isTemporary, !directives.contains(where: { $0.name.lowercased() == "save" }) {
            configuration.savePoints = []
        }
        for path in Self.paths where !configuration[keyPath: path].isEmpty {
            configuration[keyPath: path] = folder.absolute(configuration[keyPath: path])
        }
        do throws(Refusal) {
            try configuration.prepareForStart()
            try configuration.checkLogFile()
        } catch {
            throw .invalidConfiguration(error.reason)
        }
        return (configuration, warnings + directives.compactMap { EmbeddedHost.warning(about: $0.name.lowercased()) })
    }

    /// Whether the system chooses the port.
    var choosesPort: Bool { port == .any && !directives.contains { $0.name.lowercased() == "port" } }

    private var defaults: [Directive] {
        [Directive("bind", "127.0.0.1"), Directive("port", "\(port.number ?? 0)")]
            + (directory.map { [Directive("dir", $0)] } ?? [])
    }

    /// The settings that name files. The executable finds them in its working directory.
    private static var paths: [WritableKeyPath<Configuration, String>] {
        [
            \.clusterConfigFile, \.clusterSecretFile, \.usersFile, \.logFile, \.unixSocket, \.tls.authorityFile,
            \.tls.authorityFolder, \.tls.diffieHellmanFile, \.tls.server.certificateFile, \.tls.server.keyFile,
            \.tls.alternative.certificateFile, \.tls.alternative.keyFile,
            \.tls.client.certificateFile, \.tls.client.keyFile,
        ]
    }

    private static func line(of directive: Directive) throws(ApusError) -> [UInt8] {
        let (name, value) = (Array(directive.name.utf8), Array(directive.value.utf8))
        let words = withSeveralWords.contains(directive.name.lowercased()) ? splitArguments(value) : [value]
        guard let words else { throw .invalidConfiguration("'\(directive.name)': Unbalanced quotes") }
        return ([name] + words).map(quoted).joined(separator: [UInt8(ascii: " ")]) + [UInt8(ascii: "\n")]
    }
}
