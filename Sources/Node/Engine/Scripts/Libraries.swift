// The libraries of a node, and their functions by name.

internal import ApusScripting

struct Libraries: Sendable {
    private var byName: [String: Program] = [:]
    private var functions: [HashableBytes: Script] = [:]

    /// All libraries in the order of their names.
    var all: [Program] { byName.values.sorted { $0.name < $1.name } }
    var count: Int { byName.count }
    var functionCount: Int { functions.count }

    subscript(name: String) -> Program? { byName[name] }

    func function(_ name: HashableBytes) -> Script? { functions[name] }

    /// Adds a library, or replaces the one with its name. Changes nothing if another library has one of its functions.
    mutating func insert(_ library: Program) throws(ScriptError) {
        let names = library.entries.map { HashableBytes(ignoringCase: $0.name) }
        for name in names {
            guard let other = functions[name], other.program.name != library.name else { continue }
            throw ScriptError("Function \(other.name) already exists")
        }
        remove(library.name)
        byName[library.name] = library
        for (index, name) in names.enumerated() { functions[name] = Script(library, index: index) }
    }

    mutating func remove(_ name: String) {
        for entry in byName.removeValue(forKey: name)?.entries ?? [] {
            functions[HashableBytes(ignoringCase: entry.name)] = nil
        }
    }
}
