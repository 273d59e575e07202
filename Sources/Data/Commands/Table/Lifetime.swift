// Parses options about expiry: EX, PX, EXAT, PXAT, KEEPTTL and PERSIST.

internal import ApusKeyspace
internal import ApusProtocol

/// The option `EX`, `PX`, `EXAT` or `PXAT`, and the position of its number among the arguments.
struct ExpiryClause {
    enum Kind {
        case seconds, milliseconds
        /// Absolute Unix times: EXAT and PXAT.
        case unixSeconds, unixMilliseconds
    }

    let kind: Kind
    let index: Int

    /// - Parameter index: the position of the number.
    init(_ kind: Kind, at index: Int) {
        self.kind = kind
        self.index = index
    }

    /// Creates the clause if the word at `index` is one of these options and an argument follows it.
    init?(_ arguments: Arguments, wordAt index: Int) {
        guard index + 1 < arguments.count else { return nil }
        let word = arguments[index]
        if word.isWord("EX") {
            self.init(.seconds, at: index + 1)
        } else if word.isWord("PX") {
            self.init(.milliseconds, at: index + 1)
        } else if word.isWord("EXAT") {
            self.init(.unixSeconds, at: index + 1)
        } else if word.isWord("PXAT") {
            self.init(.unixMilliseconds, at: index + 1)
        } else {
            return nil
        }
    }

    /// Returns the expiry in Unix milliseconds. It may be in the past.
    ///
    /// - Parameter least: the smallest valid number: 1 for keys, 0 for fields.
    func time(_ call: Call, least: Int64 = 1) throws(CommandError) -> Int64 {
        let number = try call.integer(index)
        let inSeconds = kind == .seconds || kind == .unixSeconds
        let isRelative = kind == .seconds || kind == .milliseconds
        guard number >= least else { throw .invalidExpireTime }
        return try expiryTime(number, inSeconds: inSeconds, from: isRelative ? call.now : 0)
    }
}

/// Converts `number` to a time in Unix milliseconds. It may be in the past.
///
/// - Parameter origin: the time in Unix milliseconds from which the number counts; 0 for an absolute time.
func expiryTime(_ number: Int64, inSeconds: Bool, from origin: Int64) throws(CommandError) -> Int64 {
    let (milliseconds, isTooLarge) = number.multipliedReportingOverflow(by: inSeconds ? 1000 : 1)
    let (time, isTooFar) = milliseconds.addingReportingOverflow(origin)
    guard !isTooLarge, !isTooFar else { throw .invalidExpireTime }
    return time
}

/// The change of an expiry that the options of a command ask for.
enum Lifetime {
    case unspecified, kept, persistent
    case until(ExpiryClause)

    /// Adds another option. The same option may occur twice, but two different ones are a syntax error.
    mutating func choose(_ new: Lifetime) throws(CommandError) {
        switch (self, new) {
        case (.unspecified, _), (.kept, .kept), (.persistent, .persistent): self = new
        case (.until(let first), .until(let second)) where first.kind == second.kind: self = new
        default: throw .syntax
        }
    }

    /// The expiry rule for a write with these options.
    func expiryRule(_ call: Call, least: Int64 = 1) throws(CommandError) -> ExpiryRule {
        switch self {
        case .unspecified, .persistent: .discard
        case .kept: .keep
        case .until(let clause): .at(try clause.time(call, least: least))
        }
    }
}
