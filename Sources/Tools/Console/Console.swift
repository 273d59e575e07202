// The HTTP port of a node: probes, metrics and the web console.

internal import ApusConfiguration
package import ApusServer
package import ApusSystem

/// Memory: lives until the process ends.
package struct Console {
    private let server: HTTPServer

    /// Opens `http-port`; nil if it is not set. Requests wait until `start`.
    package init?(_ node: Node) throws(StartFailure) {
        guard node.currentConfiguration.http.port != 0 else { return nil }
        server = try HTTPServer(node, Router(node))
    }

    /// The node's threads must be running.
    package func start() throws(StartFailure) { try server.start() }
}
