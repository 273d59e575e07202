// The values for the patterns of a SORT whose keys may lie on other shards.
//
// SORT takes them from here instead of the keyspace. If it lacks some, it lists them and replies with null. Its caller then
// fetches them, and runs it again: once for the weights, and once for the results within the limits.

internal import ApusKeyspace
package import ApusProtocol

package final class PatternValues {
    /// A string, or a field of a hash.
    package struct Name: Hashable, Sendable {
        package let key: [UInt8]
        package let field: [UInt8]?

        package init(key: [UInt8], field: [UInt8]?) {
            self.key = key
            self.field = field
        }
    }

    package private(set) var missing: [Name] = []
    private var values: [Name: [UInt8]?]

    package init(_ values: [Name: [UInt8]?]) { self.values = values }

    func value(of name: Name) -> [UInt8]? {
        if let known = values[name] { return known }
        values.updateValue(nil, forKey: name)
        missing.append(name)
        return nil
    }
}

extension Call {
    /// Reads a value for the SORT of another node.
    package func value(of name: PatternValues.Name) -> [UInt8]? {
        func read(_ field: Bytes?) -> [UInt8]? {
            name.key.withBytes { withValue(ofKey: $0, field: field) { $0?.withBytes(\.array) } }
        }
        return if let field = name.field { field.withBytes(read) } else { read(nil) }
    }
}

extension Command {
    /// Whether a call that is no script may use keys outside the slots of those that it names.
    package func reachesOtherSlots(_ arguments: Arguments) -> Bool {
        if case .keysAndBeyond = scope { SortRequest.namesOtherSlots(arguments) } else { false }
    }
}
