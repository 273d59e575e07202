// The retention by which objects are deleted. It follows a shorter `archive-retention` only after a day, so that a
// mistake can be undone. It is a part of the report, so restarts and other auditors go on with the same count.

internal import ApusProtocol

/// All values are milliseconds. A retention of 0 means no limit.
package struct HeldRetention: Equatable, Sendable {
    private static let delayMilliseconds: Int64 = 86_400_000

    private var held: Int64
    /// The last setting, and for how long an auditor has seen it.
    private var wanted: Int64
    private var age: Int64 = 0

    package init(_ setting: Int64) { (held, wanted) = (setting, setting) }

    init(from reader: inout WireReader) throws {
        held = Int64(try reader.number(below: .max))
        wanted = Int64(try reader.number(below: .max))
        age = try reader.time()
    }

    /// Returns the retention for a node with this setting: the longer of the two.
    package func applied(to setting: Int64) -> Int64 { held == 0 || setting == 0 ? 0 : max(held, setting) }

    /// - Parameter milliseconds: measured with a monotonic clock.
    package mutating func advance(by milliseconds: Int64, setting: Int64) {
        (age, wanted) = (setting == wanted ? age + milliseconds : 0, setting)
        if applied(to: setting) == setting || age >= Self.delayMilliseconds { self = HeldRetention(setting) }
    }

    func write(to writer: inout WireWriter) { writer.numbers(held, wanted, age) }
}
