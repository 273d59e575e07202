// Parses the input of a gateway's client without running it.

internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol

/// A request whose bytes and arguments are lent until the next one is parsed.
struct ParsedRequest {
    /// Kept alive by the command table.
    @safe unowned(unsafe) let command: Command
    let arguments: Arguments
    let bytes: Bytes
    /// The end of the request in the client's input.
    let end: Int
}

/// Parses a client's input in batches.
struct RequestReader {
    private let input: Bytes
    private let requests: RequestBatch
    private let table: CommandTable
    private let limits: RequestLimits
    private var index = 0
    private var count = 0
    private var offset = 0

    /// - Parameter requests: has the arguments, until another reader uses it.
    init(_ input: Bytes, for session: Session, _ gateway: Gateway, into requests: RequestBatch) {
        self.input = input
        self.requests = requests
        table = gateway.executor.table(of: session)
        limits = gateway.executor.requestLimits(of: session)
    }

    /// Returns nil if the next request is incomplete or invalid, or names no command.
    mutating func next() -> ParsedRequest? {
        if index == count {
            guard offset < input.count else { return nil }
            var partial = PartialRequest()
            _ = requests.fill(from: input, at: offset, limits: limits, partial: &partial)
            index = 0
            count = requests.count
            guard count > 0 else { return nil }
        }
        let (arguments, end) = (requests[index], requests.endOffset(of: index))
        guard let command = table.command(for: arguments) else { return nil }
        defer {
            index = index + 1
            offset = end
        }
        return ParsedRequest(command: command, arguments: arguments, bytes: input[offset..<end], end: end)
    }
}
