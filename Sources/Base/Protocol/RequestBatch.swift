// A batch of parsed requests that are waiting to be executed.

/// Up to 32 requests. Their arguments are views of the input, which must not move while they run.
///
/// Memory: owns `arguments`, `places`, and the words of inline requests. Invariant: each `Extent` refers to existing
/// elements of `arguments`. Thread: one at a time.
@safe
public final class RequestBatch {
    public static var capacity: Int { 32 }

    /// The reason why a batch ended.
    public enum Stop: Equatable {
        /// The batch is full, the input is used up, or the next request must not be parsed before this batch has run.
        case more
        case incomplete
        case failed(ProtocolError)
    }

    /// The position of a request: its arguments in `arguments`, and its end in the input.
    @usableFromInline
    struct Extent {
        @usableFromInline let firstArgument: Int
        @usableFromInline let argumentCount: Int
        @usableFromInline let endOffset: Int
    }

    @usableFromInline let arguments = ArgumentVector(capacity: 1024)
    private let words = InputBuffer()
    @usableFromInline let places = UnsafeMutablePointer<Extent>.allocate(capacity: RequestBatch.capacity)
    public private(set) var count = 0
    /// The maximum number of requests in this batch.
    private(set) var limit = RequestBatch.capacity

    public init() {}

    deinit { unsafe places.deallocate() }

    /// The arguments of a request, which are valid until the batch is filled again.
    @inlinable
    public subscript(index: Int) -> Arguments {
        let place = place(index)
        assert(place.firstArgument &+ place.argumentCount <= arguments.count)
        return unsafe Arguments(base: arguments.base + place.firstArgument, count: place.argumentCount)
    }

    /// Returns where a request ends in the input.
    @inlinable
    public func endOffset(of index: Int) -> Int { place(index).endOffset }

    @inlinable
    func place(_ index: Int) -> Extent {
        precondition(UInt(bitPattern: index) < UInt(bitPattern: count), "the index of the request is out of bounds")
        return unsafe places[index]
    }

    /// Adds a request whose arguments are the last `argumentCount` of the vector. An empty request is ignored.
    @inline(__always)
    func add(from firstArgument: Int, argumentCount: Int, endOffset: Int) {
        guard argumentCount > 0 else { return }
        precondition(count < RequestBatch.capacity, "the batch is full")
        let place = Extent(firstArgument: firstArgument, argumentCount: argumentCount, endOffset: endOffset)
        unsafe (places + count).initialize(to: place)
        count &+= 1
    }

    /// Sets the number of requests, and of all their arguments, after the parser has written directly to `places` and
    /// `arguments`.
    func didFill(_ count: Int, argumentCount: Int) {
        precondition(self.count <= count && count <= limit, "the number of requests is invalid")
        self.count = count
        arguments.didFill(argumentCount)
    }

    /// Replaces the content by the requests that begin at `start` in `input`.
    ///
    /// - Parameter limit: the maximum number of requests.
    /// - Parameter partial: the parsed part of a request that was incomplete in an earlier call.
    /// - Returns: where the last request ends, and why the batch ended.
    public func fill(
        from input: Bytes,
        at start: Int,
        limits: RequestLimits,
        partial: inout PartialRequest,
        atMost limit: Int = RequestBatch.capacity
    ) -> (end: Int, stop: Stop) {
        precondition(
            limit > 0 && limit <= RequestBatch.capacity,
            "the limit must be between 1 and the capacity"
        )
        self.limit = limit
        arguments.truncate(to: 0)
        count = 0
        var end = start
        while count < limit, end < input.count {
            if partial.isUntouched, limits.allowUsual {
                end = RequestParser.parseUsual(input, from: end, into: self)
                guard count < limit, end < input.count else { break }
            }
            let first = arguments.count
            let rest = input[end..<input.count]
            switch RequestParser.parse(rest, limits: limits, partial: &partial, words: words, into: arguments) {
            case .complete(let byteCount):
                end += byteCount
                add(from: first, argumentCount: arguments.count - first, endOffset: end)
                // An inline request ends the batch, because the next one would overwrite `words`. So does a request
                // before authentication, because AUTH raises the limits for the requests after it.
                let isLast = rest[0] != UInt8(ascii: "*") || !limits.isAuthenticated
                if isLast, arguments.count > first { return (end, .more) }
            case .incomplete: return (end, .incomplete)
            case .failed(let error): return (end, .failed(error))
            }
        }
        return (end, .more)
    }
}
