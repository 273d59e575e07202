// Moves the TCP sockets for clients and the cluster bus, and checks the limit of open files for them.

internal import ApusCluster
package import ApusConfiguration
package import ApusSystem
internal import Glibc
internal import Synchronization

extension Node {
    /// Closes the TCP sockets of `old`, and listens on the addresses of `new`.
    package func relisten(_ old: Configuration, _ new: Configuration) throws(SystemError) {
        // `old` and `new` may share addresses, so the old sockets are closed first, and reopened after a failure.
        listeners.close(keepingUnixSocket: true)
        do throws(SystemError) {
            for (port, kind) in new.clientPorts { listeners.add(try Listeners.open(on: port, new, log), kind: kind) }
        } catch {
            listeners.close(keepingUnixSocket: true)
            for (port, kind) in old.clientPorts {
                listeners.add((try? Listeners.open(on: port, old, log)) ?? [], kind: kind)
            }
            throw error
        }
    }

    /// Moves the cluster bus to the port and the addresses of `new`. Its links stay open.
    package func relistenOnBus(_ old: Configuration, _ new: Configuration) throws(SystemError) {
        guard let busListeners, old.busPort != new.busPort || old.binds != new.binds else { return }
        guard new.busPort != 0 else { throw SystemError("the port of the cluster bus is too high", code: ERANGE) }
        busListeners.close()
        do throws(SystemError) {
            busListeners.add(try Listeners.open(on: new.busPort, new, log), kind: .tcp)
        } catch {
            busListeners.add((try? Listeners.open(on: old.busPort, old, log)) ?? [], kind: .tcp)
            throw error
        }
    }

    /// Logs a warning if other machines could control the cluster, once.
    func warnOfOpenBus(_ configuration: Configuration) {
        guard busListeners?.areExposed == true, !configuration.tls.encryptsCluster,
            ClusterSecrets(configuration).present == nil, !hasWarnedOfOpenBus.exchange(true, ordering: .relaxed)
        else { return }
        log.warning(
            "WARNING: Other machines can reach the cluster bus on port \(configuration.busPort), and anyone who does "
                + "controls the cluster. Set cluster-secret or tls-cluster, or protect the port with a firewall."
        )
    }

    package func warnOfSecretFile(_ configuration: Configuration) {
        for doubt in configuration.clusterSecretFileContent.secrets.compactMap(SavedText.likelyMistake(inSecret:)) {
            log.warning("A secret in \(configuration.clusterSecretFile) \(doubt).")
        }
    }

    /// The number of descriptors that are reserved in addition to those for clients.
    static let reservedFiles = 32
    /// Further ones for the spare places and the links between nodes, if the system grants them.
    private static let spareFiles = 4096

    /// Asks the host for enough open files. Returns false if the limit stays too low.
    package func raiseFileLimit(for clients: Int) -> Bool {
        let wanted = clients + Self.spareFiles
        if mostClients < wanted { host.raiseFileLimit(to: wanted + Self.reservedFiles) }
        return mostClients >= clients
    }

    /// The number of clients that the current limit of open files allows. It may be negative. If the limit is unknown,
    /// `accept` shows it.
    package var mostClients: Int {
        var limit = rlimit()
        guard unsafe getrlimit(__rlimit_resource_t(7), &limit) == 0 else { return .max }
        return Int(clamping: limit.rlim_cur) - Self.reservedFiles
    }
}

extension Configuration {
    /// The port on which the cluster bus listens; 0 if it would be above 65535.
    var busPort: Int { Int(ClusterConfiguration(self).listeningBusPort) }

    var hasGatewayPort: Bool { gateway.port != 0 || tls.gatewayPort != 0 }

    /// The TCP ports on which the node listens for clients.
    var clientPorts: [(port: Int, kind: Listeners.Kind)] {
        let all: [(port: Int, kind: Listeners.Kind)] = [
            (port, .tcp), (tls.port, .tls), (gateway.port, .gateway), (tls.gatewayPort, .gatewayTLS),
        ]
        return all.filter { $0.port != 0 }
    }
}
