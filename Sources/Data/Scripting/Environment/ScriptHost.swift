// The interface between a script and the server that runs it.

public import ApusProtocol

/// The functions that a script needs from its worker.
public protocol ScriptHost: AnyObject {
    /// Runs a command. Returns its reply, which is valid until the next call.
    ///
    /// - Parameter version: the version of RESP for the reply.
    func runForScript(_ arguments: Arguments, version: UInt8) -> Bytes
    /// Returns whether the script's user may run a command; nil for an unknown command or a wrong arity.
    func permitsForScript(_ arguments: Arguments) -> Bool?
    /// Chooses where the changes of the script's next commands are recorded.
    func recordScript(inFile: Bool, forReplicas: Bool)
    /// - Parameter level: from 0 for debug to 3 for warning.
    func logForScript(_ text: String, level: Int)
    /// Called regularly while Lua code runs. Returns an error text if the code must end.
    func pollScript() -> String?
}

/// A host whose commands take a round trip, which it can save if the script drops their results.
package protocol DeferringScriptHost: ScriptHost {
    /// Like `runForScript`, but may return a null, and run the command later.
    func runForScript(_ arguments: Arguments, version: UInt8, use: ReplyUse) -> Bytes
}

/// The part of a reply that a script looks at.
package enum ReplyUse {
    case whole
    /// The call is `redis.call` as a statement.
    case onlyError
    /// The call is `redis.pcall` as a statement.
    case nothing
}

/// The reason why a script, a library or a command about them is refused.
public struct ScriptError: Error, Equatable {
    /// The error for the client. It begins with its code.
    public let text: String

    /// Creates an error with the code ERR.
    public init(_ reason: String) { text = "ERR " + reason }
    public init(text: String) { self.text = text }
}
