// Lets the system choose free ports. Their sockets stay open until a node takes them, so no other program can.

package import ApusConfiguration
package import ApusSystem
internal import Glibc

/// Memory: owns the sockets that were not taken. Thread: one.
package final class ChosenPorts {
    private var sockets: [Int: [Int32]] = [:]

    package init() {}

    deinit { for file in sockets.values.joined() { close(file) } }

    /// Listens on a free port of all addresses of `bind`, and returns it.
    package func choose(_ configuration: Configuration, _ log: Log) throws(StartFailure) -> Int {
        var attemptCount = 0
        while true {
            let files: [Int32]
            do throws(SystemError) { files = try Listeners.open(on: 0, configuration, log) } catch {
                // The port that is free at the first address may be in use at another.
                attemptCount += 1
                if error.code == EADDRINUSE, attemptCount < 10 { continue }
                throw StartFailure("Failed listening on a free port.", cause: error.description)
            }
            guard let port = files.first.flatMap(Socket.local)?.port else {
                throw StartFailure("This machine has none of the addresses of 'bind'.")
            }
            sockets[port] = files
            return port
        }
    }

    func take(_ port: Int) -> [Int32]? { sockets.removeValue(forKey: port) }
}
