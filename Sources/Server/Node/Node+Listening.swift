// Opens the TCP sockets for clients and the cluster bus, and raises the limit of open files for them.

internal import Cluster
internal import Configuration
internal import Glibc
internal import Synchronization

extension Node {
    /// Opens a listening socket for each address of `bind`. An address with a minus sign may be missing on this
    /// machine.
    func tcpListeners(on port: Int, _ configuration: Configuration) throws(SystemError) -> [Int32] {
        var files: [Int32] = []
        do throws(SystemError) {
            for bind in configuration.binds {
                let isOptional = bind.hasPrefix("-")
                let host = isOptional ? String(bind.dropFirst()) : bind
                do throws(SystemError) {
                    files.append(
                        try Socket.listen(host: host, port: port, ListeningOptions(configuration))
                    )
                } catch {
                    guard isOptional, error.isAboutMissingAddress else {
                        log.warning(
                            "Warning: Could not create server TCP listening socket \(host):\(port): "
                                + error.description
                        )
                        throw error
                    }
                }
            }
        } catch {
            files.forEach { close($0) }
            throw error
        }
        return files
    }

    /// Closes the TCP sockets of `old`, and listens on the addresses of `new`.
    func relisten(_ old: Configuration, _ new: Configuration) throws(SystemError) {
        // `old` and `new` may share addresses, so the old sockets are closed first, and reopened after a failure.
        listeners.close(keepingUnixSocket: true)
        do throws(SystemError) {
            for (port, kind) in new.clientPorts { listeners.add(try tcpListeners(on: port, new), kind: kind) }
        } catch {
            listeners.close(keepingUnixSocket: true)
            for (port, kind) in old.clientPorts { listeners.add((try? tcpListeners(on: port, old)) ?? [], kind: kind) }
            throw error
        }
    }

    /// Moves the cluster bus to the port and the addresses of `new`. Its links stay open.
    func relistenOnBus(_ old: Configuration, _ new: Configuration) throws(SystemError) {
        guard let busListeners, old.busPort != new.busPort || old.binds != new.binds else { return }
        guard new.busPort != 0 else { throw SystemError("the port of the cluster bus is too high", code: ERANGE) }
        busListeners.close()
        do throws(SystemError) {
            busListeners.add(try tcpListeners(on: new.busPort, new), kind: .tcp)
        } catch {
            busListeners.add((try? tcpListeners(on: old.busPort, old)) ?? [], kind: .tcp)
            throw error
        }
    }

    /// Logs a warning if other machines could control the cluster, once per process.
    func warnOfOpenBus(_ configuration: Configuration) {
        let isProtected = configuration.tls.encryptsCluster || ClusterSecrets(configuration).present != nil
        guard !isProtected, busListeners?.areExposed == true, !hasWarnedOfOpenBus.exchange(true, ordering: .relaxed)
        else { return }
        log.warning(
            "WARNING: Other machines can reach the cluster bus on port \(configuration.busPort), and anyone who does "
                + "controls the cluster. Set cluster-secret or tls-cluster, or protect the port with a firewall."
        )
    }

    /// The number of descriptors that are reserved in addition to those for clients.
    static let reservedFiles = 32

    /// Raises the limit of open files if necessary. Returns false if the system refuses.
    func raiseFileLimit(for clients: Int) -> Bool {
        var limit = rlimit()
        let wanted = rlim_t(clamping: clients) + rlim_t(Self.reservedFiles)
        // If the limit is unknown, `accept` shows it.
        guard unsafe getrlimit(__rlimit_resource_t(7), &limit) == 0 else { return true }
        guard limit.rlim_cur < wanted else { return true }
        var raised = rlimit(rlim_cur: wanted, rlim_max: max(limit.rlim_max, wanted))
        if unsafe setrlimit(__rlimit_resource_t(7), &raised) == 0 { return true }
        // Without privileges, the process can still use its hard limit.
        limit.rlim_cur = limit.rlim_max
        unsafe setrlimit(__rlimit_resource_t(7), &limit)
        return false
    }

    /// The number of clients that the current limit of open files allows. It may be negative.
    var mostClients: Int {
        var limit = rlimit()
        guard unsafe getrlimit(__rlimit_resource_t(7), &limit) == 0 else { return .max }
        return Int(clamping: limit.rlim_cur) - Self.reservedFiles
    }
}

extension Configuration {
    /// The port on which the cluster bus listens; 0 if it would be above 65535.
    var busPort: Int { Int(ClusterConfiguration(self).listeningBusPort) }

    /// The TCP ports on which the node listens for clients.
    var clientPorts: [(port: Int, kind: Listeners.Kind)] {
        [(port: port, kind: .tcp), (port: tls.port, kind: .tls)].filter { $0.port != 0 }
    }
}
