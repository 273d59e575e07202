// Combines strings for BITOP.

internal import ApusKernels
internal import ApusProtocol

enum BitOperation {
    case and, or, xor, not
    /// The operations of Redis 8.2: the bits of the first string that no other has (DIFF), those of the others that the
    /// first lacks (DIFF1), those of the first that another has (ANDOR), and those that exactly one has (ONE).
    case onlyFirst, onlyOthers, firstAndOther, exactlyOne

    var isFromRedis8: Bool { ![.and, .or, .xor, .not].contains(self) }

    /// The error if the operation does not take this number of sources.
    func refusal(ofSourceCount count: Int) -> StaticString? {
        switch self {
        case .not where count != 1: "ERR BITOP NOT must be called with a single source key."
        case .onlyFirst where count < 2: "ERR BITOP DIFF must be called with at least two source keys."
        case .onlyOthers where count < 2: "ERR BITOP DIFF1 must be called with at least two source keys."
        case .firstAndOther where count < 2: "ERR BITOP ANDOR must be called with at least two source keys."
        default: nil
        }
    }

    init?(named word: Bytes) {
        if word.isWord("AND") {
            self = .and
        } else if word.isWord("OR") {
            self = .or
        } else if word.isWord("XOR") {
            self = .xor
        } else if word.isWord("NOT") {
            self = .not
        } else if word.isWord("DIFF") {
            self = .onlyFirst
        } else if word.isWord("DIFF1") {
            self = .onlyOthers
        } else if word.isWord("ANDOR") {
            self = .firstAndOther
        } else if word.isWord("ONE") {
            self = .exactlyOne
        } else {
            return nil
        }
    }
}

/// The combination of one part of each string. The parts are small, so that only the sources and the result are read from
/// memory or written to it. Shorter parts are padded with zeros.
struct CombinedBits {
    static let greatestByteCount = 8 << 10

    private let operation: BitOperation
    private let kernels = Kernels.chosen
    private var result: [UInt8] = []
    /// The first part, or for `exactlyOne` the bits that several parts have. Only the operations of Redis 8 need it.
    private var reference: [UInt8] = []
    private var common: [UInt8] = []
    private var byteCount = 0
    private var isEmpty = true

    init(_ operation: BitOperation) { self.operation = operation }

    /// Begins a result of this length.
    mutating func begin(byteCount: Int) { (self.byteCount, isEmpty) = (byteCount, true) }

    mutating func add(_ part: Bytes) {
        guard !isEmpty else { return start(with: part) }
        switch operation {
        case .and:
            kernels.combine(&result, .and, part)
            result.removeLast(byteCount - part.count)
            result.pad(to: byteCount)
        case .or, .onlyOthers, .firstAndOther: kernels.combine(&result, .or, part)
        case .xor: kernels.combine(&result, .xor, part)
        case .not: preconditionFailure("NOT has one source")
        case .onlyFirst: kernels.combine(&result, .andNot, part)
        case .exactlyOne:
            common.assign(part, paddedTo: byteCount)
            result.withBytes { kernels.combine(&common, .and, $0) }
            common.withBytes { kernels.combine(&reference, .or, $0) }
            kernels.combine(&result, .or, part)
        }
    }

    private mutating func start(with part: Bytes) {
        isEmpty = false
        let nothing = part[0..<0]
        switch operation {
        case .and, .or, .xor, .onlyFirst: result.assign(part, paddedTo: byteCount)
        case .not:
            if result.count != byteCount { result.assign(nothing, paddedTo: byteCount) }
            kernels.combine(&result, .not, part)
        case .onlyOthers, .firstAndOther:
            result.assign(nothing, paddedTo: byteCount)
            reference.assign(part, paddedTo: byteCount)
        case .exactlyOne:
            result.assign(part, paddedTo: byteCount)
            reference.assign(nothing, paddedTo: byteCount)
        }
    }

    /// Calls `body` with the result.
    mutating func finish(_ body: (Bytes) -> Void) {
        if operation.isFromRedis8, operation != .onlyFirst {
            let last: Kernels.Operation = operation == .firstAndOther ? .and : .andNot
            reference.withBytes { kernels.combine(&result, last, $0) }
        }
        result.withBytes(body)
    }
}

extension [UInt8] {
    fileprivate mutating func assign(_ bytes: Bytes, paddedTo byteCount: Int) {
        removeAll(keepingCapacity: true)
        append(bytes)
        pad(to: byteCount)
    }

    fileprivate mutating func pad(to byteCount: Int) {
        if count < byteCount { append(contentsOf: repeatElement(0, count: byteCount - count)) }
    }
}
