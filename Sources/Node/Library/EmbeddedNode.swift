// Runs one node from its start to the moment at which everything it had is returned.

internal import ApusConfiguration
internal import ApusNodeCommands
internal import ApusServer
internal import ApusSystem
internal import Dispatch
internal import Glibc
internal import Synchronization

/// The node is released at its end, also if the program still has its `ApusServer`. Thread: any.
final class EmbeddedNode: Sendable {
    let calls = CallPort()
    private let host: EmbeddedHost
    /// Nil before the start and after the end.
    private let node = Mutex<Node?>(nil)
    private let didStop = Event<Void>()
    /// Starting and stopping block, which the threads of tasks must not do.
    private let queue = DispatchQueue(label: "apus")

    init(_ settings: ApusConfiguration) { host = EmbeddedHost(log: settings.log) }

    var hasEnded: Bool { host.didEnd.current != nil }

    /// Returns when the node has loaded its data. After an error, nothing is left of the node.
    func start(_ settings: ApusConfiguration) async throws -> ApusAddress {
        let launch = Event<Result<ApusAddress, ApusError>>()
        queue.async { [self] in launch.set(Result { () throws(ApusError) in try self.launch(settings) }) }
        let result = await launch.value
        if case .failure = result { host.nodeDidEnd(failure: nil) }
        Task.detached { [self] in
            let failure = await host.didEnd.value
            queue.async { [self] in dispose(after: failure) }
        }
        await withTaskCancellationHandler {
            await host.didStart.value
        } onCancel: {
            host.nodeDidEnd(failure: nil)
        }
        guard let end = host.didEnd.current else { return try result.get() }
        await didStop.value
        // A node that has failed refuses new threads, which is not the cause.
        if let failure = end { throw ApusError.startFailed(failure) }
        _ = try result.get()
        try Task.checkCancellation()
        throw ApusError.stopped(failure: nil)
    }

    func shutDown() async {
        queue.async { [self] in
            // The request is repeated, because SHUTDOWN ABORT or an earlier SHUTDOWN that fails can undo it.
            while let node = node.withLock({ $0 }), !node.lifecycle.hasEnded {
                _ = node.requestShutdown { _ in .force }
                node.shutDownIfScriptIsSlow()
                usleep(500)
            }
        }
        await didStop.value
    }

    /// Waits until the node has stopped. Returns the reason if it has failed.
    var failure: String? {
        get async {
            await didStop.value
            return await host.didEnd.value
        }
    }

    private func launch(_ settings: ApusConfiguration) throws(ApusError) -> ApusAddress {
        var (configuration, warnings) = try settings.load(in: host.folder)
        host.log.adopt(configuration)
        for warning in warnings { host.log.warning(warning) }
        // The node's threads inherit this mask, so that the program's signals never reach them.
        var (all, former) = (sigset_t(), sigset_t())
        unsafe sigfillset(&all)
        for fault in [SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGSYS] { unsafe sigdelset(&all, fault) }
        unsafe pthread_sigmask(SIG_SETMASK, &all, &former)
        defer { unsafe pthread_sigmask(SIG_SETMASK, &former, nil) }
        do throws(StartFailure) {
            let ports = ChosenPorts()
            if settings.choosesPort {
                configuration.port = try ports.choose(configuration, host.log)
                if configuration.isClusterEnabled, configuration.clusterPort == 0 {
                    configuration.clusterPort = try ports.choose(configuration, host.log)
                }
            }
            let node = try Node.make(configuration, log: host.log, host: host)
            self.node.withLock { $0 = node }
            try node.loadCredentials()
            try calls.open(node)
            try node.start(listeningOn: ports)
        } catch {
            throw .startFailed(error.message + (error.cause.map { " (\($0))" } ?? ""))
        }
        return ApusAddress(configuration)
    }

    private func dispose(after failure: String?) {
        node.withLock { $0.take() }?.dispose()
        calls.close(with: .stopped(failure: failure))
        host.folder.release()
        didStop.set(())
    }
}

extension ApusAddress {
    fileprivate init(_ configuration: Configuration) {
        let bind =
            configuration.binds.first { !$0.hasPrefix("-") } ?? String(configuration.binds.first?.dropFirst() ?? "*")
        let host = ["*", "0.0.0.0"].contains(bind) ? "127.0.0.1" : ["::*", "::"].contains(bind) ? "::1" : bind
        self.init(host: host, port: configuration.shownPort)
    }
}
