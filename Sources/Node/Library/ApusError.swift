// The errors of the library.

/// The reason why a server did not start, or why a call has no reply.
public enum ApusError: Error, Hashable, CustomStringConvertible {
    /// A directive is unknown, or has an invalid value.
    case invalidConfiguration(String)
    /// The server lacks something that it needs, such as its port, its folder, or readable data files.
    case startFailed(String)
    /// The server has replied with an error. The text begins with a code, such as `WRONGTYPE`.
    case commandFailed(String)
    /// The call was not sent, because it cannot work in this way. The text names the remedy.
    case invalidCall(String)
    /// The connection of the call could not be opened, or was closed, as by CLIENT KILL. The command may have run.
    case connectionLost(String)
    /// The server has stopped. A command that was sent before may have run.
    ///
    /// `failure` is nil after a shutdown. Otherwise it tells why the server could not go on.
    case stopped(failure: String?)

    public var description: String {
        switch self {
        case .invalidConfiguration(let text): "The configuration is invalid: \(text)"
        case .startFailed(let text): "The server did not start: \(text)"
        case .commandFailed(let text), .invalidCall(let text): text
        case .connectionLost(let text): "The call has no reply: \(text)"
        case .stopped(let failure): "The server has stopped" + (failure.map { ": \($0)" } ?? "")
        }
    }
}
