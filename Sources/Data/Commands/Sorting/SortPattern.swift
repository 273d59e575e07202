// Builds key names for SORT from a pattern such as `weight_*`, in which an element replaces the asterisk.

internal import ApusKeyspace
internal import ApusProtocol

/// The pattern after BY or GET. `name_*->field` means a field of the hash at the key.
///
/// Memory: refers to the argument, so it is valid only during the call.
struct SortPattern {
    private let text: Bytes
    /// The position of the asterisk; nil if there is none.
    private let asterisk: Int?
    /// The end of the key's name.
    private let end: Int
    /// The last name that was built. The array is reused for all elements.
    fileprivate private(set) var name: [UInt8] = []

    init(_ text: Bytes) {
        self.text = text
        asterisk = (0..<text.count).first { text[$0] == UInt8(ascii: "*") }
        let arrow = asterisk.flatMap { asterisk in
            // An arrow with nothing after it is part of the name.
            (asterisk..<max(asterisk, text.count - 2)).first { text[$0..<$0 + 2].isWord("->") }
        }
        end = arrow ?? text.count
    }

    /// Whether the pattern contains an asterisk. A pattern without one refers to no key.
    var hasAsterisk: Bool { asterisk != nil }

    /// Whether the pattern is `#`, which means the element itself.
    var isElement: Bool { text.count == 1 && text[0] == UInt8(ascii: "#") }

    /// The name of the field after the arrow.
    var field: Bytes? { end < text.count ? text[end + 2..<text.count] : nil }

    /// Builds the name of the key for `element`.
    mutating func substitute(_ element: Bytes) {
        guard let asterisk else { return }
        name.removeAll(keepingCapacity: true)
        name.append(text[0..<asterisk])
        name.append(element)
        name.append(text[asterisk + 1..<end])
    }

    /// Whether `call` may use the pattern's keys. In a cluster without `cluster-allow-cross-slot`, its text must prove that
    /// they are in the slot of the sorted key.
    func isInReach(of call: Call) -> Bool {
        call.patternValues != nil || call.host.mayUseAnySlot || call.databaseSlot != nil || stays(in: call.key(1).slot)
    }

    func stays(in slot: Int) -> Bool { hasFixedSlot && hashSlot(of: text) == slot }

    /// Whether the pattern alone determines the slot of its keys: no glob character stands before the end of its hash
    /// tag, or none in the whole pattern if it has no hash tag.
    private var hasFixedSlot: Bool {
        var open: Int?
        var isTagEmpty = false
        for index in 0..<text.count {
            switch text[index] {
            case UInt8(ascii: "*"), UInt8(ascii: "?"), UInt8(ascii: "["), UInt8(ascii: "\\"): return false
            case UInt8(ascii: "{") where open == nil: open = index
            case UInt8(ascii: "}"):
                guard let open, !isTagEmpty else { continue }
                if index > open + 1 { return true }
                // After an empty tag, the slot depends on the whole name. Later braces do not matter.
                isTagEmpty = true
            default: break
            }
        }
        return true
    }
}

extension Call {
    /// Looks up the key that `pattern.substitute` built last, and calls `body` with its string or with the hash field
    /// that the pattern names. Passes nil if the key or field is missing, or the key has another type.
    func dereference<Result>(_ pattern: SortPattern, _ body: (StringValue?) -> Result) -> Result {
        guard pattern.hasAsterisk else { return body(nil) }
        guard let patternValues else {
            return pattern.name.withBytes { withValue(ofKey: $0, field: pattern.field, body) }
        }
        let known = patternValues.value(of: PatternValues.Name(key: pattern.name, field: pattern.field?.array))
        return if let known { known.withBytes { body(.bytes($0)) } } else { body(nil) }
    }

    /// A pattern can name more cold values than fit into the memory.
    func withValue<Result>(ofKey name: Bytes, field: Bytes?, _ body: (StringValue?) -> Result) -> Result {
        let key = key(of: name)
        return keyspace(of: key).withoutThawing { body(value(of: key, field: field)) }
    }

    private func value(of key: Key, field: Bytes?) -> StringValue? {
        guard let entry = read(key) else { return nil }
        guard let field else { return entry.isString ? entry.string : nil }
        return entry.type == .hash ? HashValue(entry: entry, keyspace: keyspace(of: key)).find(field)?.value : nil
    }
}
