// Finds the commands and the first keys of a batch of requests before the requests run.
//
// One loop handles the whole batch, which saves a call for each request.

public import ApusKeyspace
public import ApusProtocol

/// A request that is ready to run.
@safe
public struct PreparedRequest {
    /// The command, which the command table keeps alive; nil if the first word names no command.
    public let command: Unmanaged<Command>?
    public let arguments: Arguments
    /// The index of the request's first key in the `KeyBatch`.
    public let firstKey: KeyBatch.Index
}

/// The prepared requests of one batch.
///
/// Memory: owns the array at `base`. The `RequestBatch` owns the arguments, and the command table owns the commands.
/// Thread: one at a time.
@safe
public final class PreparedRequests {
    private let base = UnsafeMutablePointer<PreparedRequest>.allocate(capacity: RequestBatch.capacity)
    public private(set) var count = 0

    public init() {}

    deinit { unsafe base.deallocate() }

    @inline(__always)
    public subscript(index: Int) -> PreparedRequest {
        precondition(UInt(bitPattern: index) < UInt(bitPattern: count), "the index of the request is out of bounds")
        return unsafe base[index]
    }

    /// Whether `Command.usesData` is true for any command of the batch.
    public var useData: Bool {
        (0..<count).contains { unsafe self[$0].command?._withUnsafeGuaranteedRef(\.usesData) ?? false }
    }

    /// The number of commands for which `Command.usesData` is true.
    public var dataUseCount: Int {
        (0..<count).count { unsafe self[$0].command?._withUnsafeGuaranteedRef(\.usesData) ?? false }
    }

    /// Finds the commands of `requests`. For prefetching, fills `keys` with the arguments at `Command.prefetchedKey`
    /// and `Command.element`, for the requests that have them.
    public func prepare(_ requests: RequestBatch, by table: CommandTable, _ keys: KeyBatch) {
        keys.removeAll()
        count = requests.count
        for index in 0..<requests.count {
            let arguments = requests[index]
            let command = unsafe table.find(arguments)
            let first = unsafe command?._withUnsafeGuaranteedRef { $0.prefetchedKey } ?? 0
            var place = KeyBatch.Index.none
            if first > 0, first < arguments.count {
                place = keys.append(arguments[first])
                let element = unsafe command?._withUnsafeGuaranteedRef { $0.element } ?? 0
                if element > 0, element < arguments.count { keys.appendElement(arguments[element]) }
            }
            let request = unsafe PreparedRequest(command: command, arguments: arguments, firstKey: place)
            unsafe (base + index).initialize(to: request)
        }
    }
}
