// Gives a node its commands, which the floors below do not know.

internal import ApusCommands
package import ApusConfiguration
package import ApusServer
package import ApusSystem
internal import Glibc
internal import Synchronization

extension Node {
    /// Creates a node that does nothing yet. Its host must call `dispose` in the end, or exit.
    ///
    /// - Parameter path: the absolute path of redis.conf; nil without one.
    package static func make(
        _ configuration: Configuration,
        path: String? = nil,
        log: Log,
        host: any NodeHost
    ) throws(StartFailure) -> Node {
        let table = CommandFamilies.table(for: configuration)
        let gatewayTable: @Sendable () -> CommandTable = { CommandFamilies.gatewayTable(for: configuration) }
        let node = try Node(
            configuration: configuration,
            path: path,
            table: table,
            gatewayTable: gatewayTable,
            log: log,
            host: host
        )
        node.sharedState.apply.withLock { [applier = SharedStateApplier()] in $0 = { applier.applyTable($0) } }
        return node
    }
}

extension LoadingEnvironment {
    /// The real files, processors and commands.
    package init(enterDirectory: @escaping (_ path: String) throws(Refusal) -> String) {
        self.init(
            read: { path throws(Refusal) in
                guard let bytes = Files.read(path) else { throw Refusal(SystemError(path).reason) }
                return bytes
            },
            expand: Files.expand,
            enterDirectory: enterDirectory,
            isCommand: { CommandFamilies.standardTable.named[$0] != nil },
            processorCount: max(1, sysconf(Int32(_SC_NPROCESSORS_ONLN)))
        )
    }
}
