// The named sets of words for FT.SPELLCHECK. They are data of one shard, and commands use those of all shards together.
//
//     in RDB files   dictionaries; for each: name, words; for each word: text, score. Names and texts end with a zero

internal import ApusCommands
internal import ApusPersistence
internal import ApusProtocol
internal import ApusScatterGather
internal import Synchronization

final class Dictionaries: FeatureState {
    /// No set is empty.
    typealias Contents = [[UInt8]: Set<[UInt8]>]

    static let modules = [ModuleFormat(name: "scdtype00", encodings: 0...1)]
    static let movesWithSlots = true

    private let state = Mutex((present: Contents(), staged: Contents()))

    init() {}

    var contents: Contents { state.withLock { $0.present } }

    /// Returns the number of words that `body` has added or removed.
    func change(_ name: [UInt8], _ body: (inout Set<[UInt8]>) -> Void) -> Int {
        state.withLock { state in
            var words = state.present.removeValue(forKey: name) ?? []
            let count = words.count
            body(&words)
            if !words.isEmpty { state.present[name] = words }
            return abs(words.count - count)
        }
    }

    func handle(_ event: FeatureEvent, _ call: Call) {
        state.withLock { state in
            switch event {
            case .emptied: state.present = [:]
            case .stagedAdopted: state = (state.staged, [:])
            case .stagedDiscarded: state.staged = [:]
            }
        }
    }

    var definitionCount: Int { 0 }
    func load(cache: [UInt8]) {}
    func adopt(_ shared: SharedDefinitions, _ call: Call) -> [[UInt8]: String] { [:] }
    func tick(_ call: Call) {}

    // MARK: Storing

    static func commands(creating data: ModuleData) throws -> [[[UInt8]]] {
        try read(data).map { name, words in [Array("FT.DICTADD"), name] + words.inOrder }
    }

    func save() -> SavedState? {
        let contents = contents
        guard !contents.isEmpty else { return nil }
        var encoder = RDBEncoder(compresses: false)
        encoder.write(moduleNumber: UInt64(contents.count))
        for (name, words) in contents {
            (name + [0]).withBytes { encoder.write(moduleString: $0) }
            encoder.write(moduleNumber: UInt64(words.count))
            for word in words {
                (word + [0]).withBytes { encoder.write(moduleString: $0) }
                encoder.write(moduleDouble: 1)
            }
        }
        var data = ModuleData(name: Self.modules[0].name, encoding: 1, fields: encoder.bytes)
        data.followsKeys = true
        return SavedState(data, caches: [])
    }

    func load(_ data: ModuleData, isStaged: Bool, _ call: Call) -> [String] {
        do {
            let contents = try Self.read(data)
            state.withLock {
                if isStaged { $0.staged.merge(contents) { $1 } } else { $0.present.merge(contents) { $1 } }
            }
            return []
        } catch {
            return ["the dictionaries for spelling are damaged: \(error)"]
        }
    }

    private static func read(_ data: ModuleData) throws -> Contents {
        guard modules[0].encodings.contains(data.encoding) else {
            throw SearchError("the dictionaries have the unknown version \(data.encoding)")
        }
        return try data.fields.withBytes { fields in
            var (decoder, contents) = (RDBDecoder(fields, version: .redis7), Contents())
            // Redis writes an empty record before the keys.
            guard !decoder.isAtEnd else { return contents }
            for _ in 0..<(try decoder.readModuleNumber()) {
                let name: [UInt8] = try decoder.readModuleString().array.dropLast()
                for _ in 0..<(try decoder.readModuleNumber()) {
                    contents[name, default: []].insert(try decoder.readModuleString().array.dropLast())
                    _ = try decoder.readModuleDouble()
                }
            }
            return contents
        }
    }
}

extension Set<[UInt8]> {
    var inOrder: [[UInt8]] { sorted { $0.lexicographicallyPrecedes($1) } }
}
