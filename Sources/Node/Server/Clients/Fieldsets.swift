// Lists of field names that a client has prepared for HIMPORT, so that it does not send them with every hash.

package import ApusProtocol

/// The lists of one client.
package struct Fieldsets {
    private var fieldsByName: [[UInt8]: [[UInt8]]] = [:]
    /// The estimated memory of all names and fields, in bytes.
    private(set) var byteCount = 0

    /// The header of an array and the pointer to it.
    private static let arrayOverhead = 40

    package init() {}

    /// - Parameter lists: as in `all`.
    init(_ lists: [[[UInt8]]]) {
        for list in lists { list[0].withBytes { insert(Array(list.dropFirst()), under: $0) } }
    }

    /// Each list with its name before its fields.
    var all: [[[UInt8]]] { fieldsByName.map { [$0] + $1 } }

    package var count: Int { fieldsByName.count }

    /// The fields of the list called `name`, in the order of their values.
    package subscript(name: Bytes) -> [[UInt8]]? { fieldsByName[name.array] }

    /// Stores `fields` under `name`, and replaces an earlier list.
    package mutating func insert(_ fields: [[UInt8]], under name: Bytes) {
        remove(name)
        fieldsByName[name.array] = fields
        byteCount += Self.byteCount(of: fields, under: name)
    }

    /// Removes a list. Returns false if there was none of that name.
    @discardableResult
    package mutating func remove(_ name: Bytes) -> Bool {
        guard let fields = fieldsByName.removeValue(forKey: name.array) else { return false }
        byteCount -= Self.byteCount(of: fields, under: name)
        return true
    }

    private static func byteCount(of fields: [[UInt8]], under name: Bytes) -> Int {
        fields.reduce(name.count + arrayOverhead) { $0 + $1.count + arrayOverhead }
    }
}
