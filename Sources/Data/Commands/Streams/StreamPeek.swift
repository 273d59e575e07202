// Lets the gateway wait for streams without reading them, so that it can then read all shards in one transaction.
//
// A peek is an XREAD or XREADGROUP with the word APUS-PEEK in the place of BLOCK. It fails and waits as that command
// would. If the command would answer, the peek delivers nothing, and answers with the last id of each stream.

package import ApusProtocol

package struct StreamPeek {
    static let option: StaticString = "APUS-PEEK"

    /// The argument of BLOCK.
    package let milliseconds: Int64
    private let position: Int

    /// Returns nil if an XREAD or XREADGROUP has no valid option BLOCK.
    package init?(_ arguments: Arguments) {
        var (index, last) = (1, Int?.none)
        while index + 1 < arguments.count, !arguments[index].isWord("STREAMS") {
            if arguments[index].isWord("BLOCK") { last = index }
            index += arguments[index].isWord("GROUP") ? 3 : arguments[index].isWord("NOACK") ? 1 : 2
        }
        guard let last, let milliseconds = parseInteger(arguments[last + 1]), milliseconds >= 0 else { return nil }
        self.milliseconds = milliseconds
        position = last
    }

    /// - Parameter words: those of the command. Its ids may have changed.
    package func request(for words: [[UInt8]]) -> [[UInt8]] {
        var words = words
        words[position] = Array(Self.option.description.utf8)
        return words
    }
}
