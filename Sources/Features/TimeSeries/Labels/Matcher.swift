// One condition on a label: `l=v`, `l=(v,w)`, `l=` for a missing label, and their opposites with `!=`.

internal import ApusCommands

struct Matcher {
    private let name: [UInt8]
    /// Empty for a missing label.
    private let values: [[UInt8]]
    private let isNegated: Bool

    init(_ text: [UInt8]) throws(CommandError) {
        let bad = CommandError.text("ERR TSDB: failed parsing labels")
        guard let sign = text.firstIndex(of: UInt8(ascii: "=")), sign > 0 else { throw bad }
        isNegated = text[sign - 1] == UInt8(ascii: "!")
        name = Array(text[..<(isNegated ? sign - 1 : sign)])
        let rest = text[(sign + 1)...]
        guard rest.first == UInt8(ascii: "(") else {
            values = rest.isEmpty ? [] : [Array(rest)]
            return
        }
        guard rest.count > 2, rest.last == UInt8(ascii: ")") else { throw bad }
        values = rest.dropFirst().dropLast().split(separator: UInt8(ascii: ",")).map(Array.init)
        guard !values.isEmpty else { throw bad }
    }

    /// The labels of which a series must have one; nil if it need not have any.
    var required: [Label]? { isNegated || values.isEmpty ? nil : values.map { Label(name: name, value: $0) } }

    func matches(_ series: Series) -> Bool {
        let value = series[label: name]
        return (values.isEmpty ? value == nil : value.map(values.contains) ?? false) != isNegated
    }
}
