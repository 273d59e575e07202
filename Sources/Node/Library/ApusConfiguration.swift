// The settings that a program gives a server, and the values that describe it.

/// The settings of a server in this process.
///
/// By default, the server listens on a free port of 127.0.0.1, keeps no files, and logs nothing.
public struct ApusConfiguration: Sendable {
    /// A TCP port. An integer literal names a certain one.
    public struct Port: Hashable, Sendable, ExpressibleByIntegerLiteral {
        /// Nil if the system chooses.
        let number: Int?

        /// A free port that the system chooses. In cluster mode, it also chooses the port of the bus.
        public static let any = Port(number: nil)
        /// No TCP port. The server takes calls in this process, and connections to its `unixsocket` or `tls-port`.
        public static let disabled = Port(0)

        public init(_ number: Int) { self.number = number }
        public init(integerLiteral number: Int) { self.number = number }
        private init(number: Int?) { self.number = number }
    }

    /// A line of redis.conf. The value is one word, whatever it contains, unless the directive takes several.
    public struct Directive: Hashable, Sendable {
        public var name: String
        public var value: String

        public init(_ name: String, _ value: String) { (self.name, self.value) = (name, value) }
    }

    public var port: Port

    /// The folder of the server's files, which is created if it is missing. The server loads the data in it, and saves
    /// as a server does by default: at its `save` points and at the shutdown.
    ///
    /// If it is nil, the server has no `save` points. Files that it writes anyway, such as nodes.conf, are in a
    /// temporary folder that is removed when the server stops.
    public var directory: String?

    /// Further settings, in their order. They override the other properties.
    public var directives: [Directive]

    /// Gets the lines of the log at `loglevel` and above. It is called on the server's threads, also on several at the
    /// same time, and the server waits for it.
    public var log: @Sendable (ApusLogLine) -> Void

    /// Creates a configuration.
    ///
    /// - Parameter directives: names and values, such as `["maxmemory": "100mb", "save": "60 1000"]`. A name may occur
    ///   several times.
    public init(
        port: Port = .any,
        directory: String? = nil,
        directives: KeyValuePairs<String, String> = [:],
        log: @escaping @Sendable (ApusLogLine) -> Void = { _ in }
    ) {
        (self.port, self.directory, self.log) = (port, directory, log)
        self.directives = directives.map { Directive($0.key, $0.value) }
    }
}

/// A line of a server's log.
public struct ApusLogLine: Hashable, Sendable, CustomStringConvertible {
    /// The levels of the directive `loglevel`.
    public enum Level: Hashable, Comparable, Sendable { case debug, verbose, notice, warning }

    public let level: Level
    public let message: String

    public var description: String { "\(level): \(message)" }
}

/// The host and the TCP port at which clients reach a server.
public struct ApusAddress: Hashable, Sendable, CustomStringConvertible {
    public let host: String
    /// 0 if the server has no TCP port.
    public let port: Int

    /// For example `127.0.0.1:6379` or `[::1]:6379`.
    public var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }
}
