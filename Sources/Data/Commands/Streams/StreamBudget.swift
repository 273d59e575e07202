// MAXCOUNT and MAXSIZE of XREAD and XREADGROUP, which limit all streams of a reply together.
//
// The gateway reads the streams of several shards in parts. Two options of its own tell each part how much the earlier
// ones have used, so the result is that of one server.
//
// - Source: the documentation of Redis 8.10, and the byte counts in the tests of fakeredis.

package import ApusProtocol

package struct StreamBudget {
    private static let usedCountOption: StaticString = "APUS-COUNTED"
    private static let usedSizeOption: StaticString = "APUS-WRITTEN"

    private(set) var entryLimit = Int.max
    private var byteLimit = Int.max
    private var entryCount = 0
    /// The bytes of the earlier parts, without the header of the whole reply.
    private var earlierByteCount = 0

    init() {}

    /// Nil unless the call is an XREAD or XREADGROUP with a limit. The command itself reports invalid numbers.
    package init?(_ command: Command, _ arguments: Arguments) {
        guard command.routing == .allReady else { return nil }
        var (index, isLimited) = (1, false)
        while index + 1 < arguments.count, case let word = arguments[index], !word.isWord("STREAMS") {
            if (try? read(word, arguments[index + 1], isRouted: true)) != false { isLimited = true }
            index += word.isWord("GROUP") ? 3 : word.isWord("NOACK") ? 1 : 2
        }
        guard isLimited else { return nil }
    }

    /// Returns false if `word` is another option.
    mutating func read(_ word: Bytes, _ value: Bytes, isRouted: @autoclosure () -> Bool) throws(CommandError) -> Bool {
        func number(from least: Int64, orThrow error: CommandError) throws(CommandError) -> Int {
            guard let parsed = parseInteger(value) else { throw .notAnInteger }
            guard parsed >= least else { throw error }
            return Int(parsed)
        }
        if word.isWord("MAXCOUNT") {
            entryLimit = try number(from: 1, orThrow: .text("ERR MAXCOUNT must be a positive integer"))
        } else if word.isWord("MAXSIZE") {
            byteLimit = try number(from: 1, orThrow: .text("ERR MAXSIZE must be a positive integer"))
        } else if word.isWord(Self.usedCountOption), isRouted() {
            entryCount = min(try number(from: 0, orThrow: .syntax), .max / 2)
        } else if word.isWord(Self.usedSizeOption), isRouted() {
            earlierByteCount = min(try number(from: 0, orThrow: .syntax), .max / 2)
        } else {
            return false
        }
        return true
    }

    /// Whether another stream or entry may follow `byteCount` bytes of the present part. The first entry always may.
    package func hasRoom(after byteCount: Int = 0) -> Bool {
        entryCount == 0 || entryCount < entryLimit && earlierByteCount + byteCount < byteLimit
    }

    /// Returns how many entries the next stream may give.
    ///
    /// - Parameter count: the option COUNT; 0 for all.
    func share(of count: Int) -> Int { min(count == 0 ? .max : count, entryLimit - entryCount) }

    mutating func noteEntry() { entryCount += 1 }

    // MARK: Parts

    /// Returns the request for the streams with these numbers.
    package func part(of whole: OwnedArguments, _ layout: KeyLayout, keys: Range<Int>) -> OwnedArguments {
        let part = layout.words(whole, keys: Array(keys))
        var words = withExtendedLifetime(part) { part.arguments.arrays }
        let options = ["\(Self.usedCountOption)", "\(entryCount)", "\(Self.usedSizeOption)", "\(earlierByteCount)"]
        // The first part is unchanged, so wrong options get their usual error.
        if keys.lowerBound > 0 { words.insert(contentsOf: options.map { Array($0.utf8) }, at: layout.first - 1) }
        return OwnedArguments(words)
    }

    /// Counts the reply to a part, which is neither null nor an error.
    package mutating func note(_ reply: Bytes) {
        let items = reply.begins(with: "%") ? reply.elements : reply.elements.flatMap(\.elements)
        for index in stride(from: 1, to: items.count, by: 2) { entryCount += Int(items[index].headNumber) }
        earlierByteCount += reply.body.count
    }
}
