// Tells whether a waiting XREAD or XREADGROUP would get something, without running it.

package import ApusKeyspace
internal import ApusProtocol

/// The entries for which a command waits in one stream.
package enum StreamWait: Sendable {
    case entries(after: StreamID)
    /// Entries that no consumer of this group has got. One of them is enough to take them.
    case entriesOfGroup([UInt8])
    /// With CLAIM, each delivery to another consumer changes the time of the next attempt.
    case anyChange

    package enum News {
        case nothing
        case forOne(ofGroup: [UInt8])
        /// Also if the command would fail, because its stream or group is gone.
        case forAll
    }

    package func news(of key: Key, in database: Int, _ call: Call) -> News {
        let selected = exchange(&call.database, with: database)
        defer { call.database = selected }
        // A value that has become cold has not changed just now. Its consumer will load it without blocking the worker.
        if call.keyspace(of: key).lookUpKey(key, in: database)?.isCold == true {
            return if case .entriesOfGroup(let name) = self { .forOne(ofGroup: name) } else { .forAll }
        }
        guard let value = try? call.find(key, as: StreamValue.self) else { return .forAll }
        switch self {
        case .entries(let last): return value.lastValidID > last ? .forAll : .nothing
        case .entriesOfGroup(let name):
            guard let group = name.withBytes(value.group) else { return .forAll }
            return value.lastValidID > group.lastID ? .forOne(ofGroup: name) : .nothing
        case .anyChange: return .forAll
        }
    }
}
