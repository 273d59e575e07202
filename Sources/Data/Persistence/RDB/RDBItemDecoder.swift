// Decodes the items of an RDB file once they have arrived completely. Also reads and writes the file's magic string.

internal import ApusProtocol

/// Decodes items, and keeps the state for the next key: its database, expiry, idle time or frequency, flag and producers.
struct RDBItemDecoder {
    let version: RDBVersion
    private let valueTypes: [any StoredValue.Type]
    private var database = 0
    private var expiry: Int64?
    private var access: RDBAccess?
    private var producers: [UInt8]?
    private var isBlessed = false
    private(set) var templates = HashTemplates()
    var longestString = RDBReadingRules.usualLongestString
    /// The size in its plain form, if the last key is a bitmap or a compact hash.
    var expandedByteCount: Int?

    init(version: RDBVersion, valueTypes: [any StoredValue.Type] = []) {
        (self.version, self.valueTypes) = (version, valueTypes)
    }

    /// Whether an item that begins with `opcode` is a key. The byte is then the type of its value.
    static func isKey(_ opcode: UInt8) -> Bool { opcode < 128 }

    /// Whether an item whose layout is known can be decoded. False for a key with an unsupported value type.
    func canDecode(_ opcode: UInt8) -> Bool {
        if let type = RDBType(number: opcode, in: version) {
            return type != .hashWithNames && type != .hashWithNamesAsListpack
        }
        return !Self.isKey(opcode) || opcode == RDBOpcode.moduleValue
            || valueTypes.type(numbered: opcode, in: version) != nil
    }

    /// Returns the layout of an item after its first byte; nil if such an item is unknown.
    func layout(of opcode: UInt8) -> RDBLayout? {
        if let type = RDBType(number: opcode, in: version) { return .key(of: type) }
        switch opcode {
        case RDBOpcode.expiry: return .eightBytes
        case RDBOpcode.expirySeconds: return .fourBytes
        case RDBOpcode.idleSeconds, RDBOpcode.database: return .length
        case RDBOpcode.frequency: return .byte
        case RDBOpcode.fact: return .twoStrings
        case RDBOpcode.sizes: return .twoLengths
        case RDBOpcode.slotSizes: return .threeLengths
        case RDBOpcode.library: return .string
        case RDBOpcode.moduleData: return .moduleData
        case RDBOpcode.slotImport where version.isValkey: return .slotImport
        case RDBOpcode.keyMetadata where version.hasKeyMetadata: return .keyMetadata
        case RDBOpcode.moduleValue: return .keyAndModule
        case RDBOpcode.hashTemplate where version.includes(.redis810): return .hashTemplate
        case RDBOpcode.end, RDBOpcode.blessed: return .nothing
        default:
            return Self.isKey(opcode) ? valueTypes.type(numbered: opcode, in: version)?.format.layout ?? .keyOnly : nil
        }
    }

    /// Decodes the item at `range` of `block`. Returns nil for an item that is kept for the next key.
    ///
    /// - Parameter position: the position of the block in the file.
    mutating func decode(_ block: RDBBlock, _ range: Range<Int>, at position: Int) throws(RDBError) -> RDBItem? {
        let opcode = block.bytes[range.lowerBound]
        var decoder = RDBDecoder(block.bytes, version: version, from: range.lowerBound + 1)
        if Self.isKey(opcode) {
            return try key(numbered: opcode, &decoder, in: block, until: range.upperBound, at: position)
        }
        switch opcode {
        case RDBOpcode.expiry: expiry = try decoder.readFixed(Int64.self)
        case RDBOpcode.expirySeconds: expiry = Int64(try decoder.readFixed(Int32.self)) * 1000
        case RDBOpcode.idleSeconds: access = .idleSeconds(Int(clamping: try decoder.readLength()))
        case RDBOpcode.frequency: access = .frequency(try decoder.readByte())
        case RDBOpcode.blessed: isBlessed = true
        case RDBOpcode.hashTemplate: try templates.read(from: &decoder)
        case RDBOpcode.fact:
            let (name, value) = (try decoder.readString().array, try decoder.readString().array)
            guard name == RDBFileEncoder.producersFact else { return fact(name, value) }
            producers = value
        case RDBOpcode.library: return .library(try decoder.readString().array)
        case RDBOpcode.moduleData: return .moduleData(try ModuleData(from: &decoder, until: range.upperBound))
        case RDBOpcode.slotImport where version.isValkey: return try slotImport(&decoder)
        case RDBOpcode.keyMetadata: return .skippedModule(name: "key metadata", key: nil)
        default: return try numbers(opcode, &decoder)
        }
        return nil
    }

    /// Decodes the name of a key. Its value belongs to a module if it has none of the known types.
    private mutating func key(
        numbered number: UInt8,
        _ decoder: inout RDBDecoder,
        in block: RDBBlock,
        until end: Int,
        at position: Int
    ) throws(RDBError) -> RDBItem {
        defer { (expiry, access, producers, isBlessed) = (nil, nil, nil, false) }
        let text = try decoder.readString()
        guard let type = decoder.valueType(numbered: number, among: valueTypes) else {
            return .skippedModule(name: valueTypes.name(ofUnreadableModule: try decoder.readLength()), key: text.array)
        }
        let name: RDBKey.Name =
            switch text {
            case .lent(let bytes): .inBlock(decoder.offset - bytes.count..<decoder.offset)
            case .owned(let bytes): .decoded(bytes)
            }
        var key = RDBKey(
            database: database,
            expiry: expiry,
            access: access,
            isBlessed: isBlessed,
            valueType: type,
            offset: position + decoder.offset,
            version: version,
            block: block,
            name: name,
            value: decoder.offset..<end,
            producers: producers,
            longestString: longestString
        )
        if let compact = key.type, compact == .hashWithTemplate || compact == .hashWithTemplateAsListpack {
            key.replaceValue(by: try templates.expand(compact, from: &decoder), of: .hash)
            expandedByteCount = key.byteCount
        } else if key.type == .roaringBitmap, case let byteCount = try decoder.readLength(), byteCount <= longestString
        {
            expandedByteCount = Int(byteCount)
        }
        return .key(key)
    }

    /// Decodes an item that consists of numbers.
    private mutating func numbers(_ opcode: UInt8, _ decoder: inout RDBDecoder) throws(RDBError) -> RDBItem {
        let start = decoder.offset
        let first = try decoder.readLength()
        guard let number = Int(exactly: first) else { throw .lengthTooLarge(first, offset: start) }
        switch opcode {
        case RDBOpcode.database:
            database = number
            return .database(number)
        case RDBOpcode.sizes: return .sizes(keyCount: number, volatileCount: Int(clamping: try decoder.readLength()))
        default:
            guard number < slotCount else { throw .lengthTooLarge(first, offset: start) }
            let (keyCount, volatileCount) = (try decoder.readLength(), try decoder.readLength())
            return .slotSizes(
                slot: number,
                keyCount: Int(clamping: keyCount),
                volatileCount: Int(clamping: volatileCount)
            )
        }
    }

    private func slotImport(_ decoder: inout RDBDecoder) throws(RDBError) -> RDBItem {
        let job = try decoder.readString().array
        var slots: [ClosedRange<Int>] = []
        for _ in 0..<(try decoder.readLength()) {
            let start = decoder.offset
            let (first, last) = (try decoder.readLength(), try decoder.readLength())
            guard first <= last, last < slotCount else { throw .brokenCollection(offset: start) }
            slots.append(Int(first)...Int(last))
        }
        return .slotImport(job: job, slots: slots)
    }

    /// Returns the item for an AUX field. Valkey's field "slot-info" becomes `slotSizes`; its value is "slot,keys,keys
    /// with an expiry,hashes with an expiry".
    private func fact(_ name: [UInt8], _ value: [UInt8]) -> RDBItem {
        guard name == Array("slot-info".utf8) else { return .fact(name: name, value: value) }
        let numbers = value.split(separator: UInt8(ascii: ",")).map { Array($0).withBytes { parseInteger($0) } }
        guard numbers.count >= 3, let slot = numbers[0], let keyCount = numbers[1], let volatileCount = numbers[2],
            (0..<Int64(slotCount)).contains(slot)
        else { return .fact(name: name, value: value) }
        return .slotSizes(slot: Int(slot), keyCount: Int(keyCount), volatileCount: Int(volatileCount))
    }
}

extension RDBVersion {
    static let magicByteCount = 9

    /// Reads the first bytes of a file: "REDIS" and four digits, or "VALKEY" and three.
    init(magic: Bytes, _ rules: RDBReadingRules) throws(RDBFileError) {
        let text = magic.text
        if text.hasPrefix("VCS") { throw RDBFileError(.unknownCompression, at: 0) }
        let name = text.hasPrefix("VALKEY") ? "VALKEY" : "REDIS"
        guard text.hasPrefix(name), let number = Int(text.dropFirst(name.count)),
            !text.contains("+"), !text.contains("-")
        else {
            throw RDBFileError(.noMagic(magic.array), at: 0)
        }
        let newest = name == "VALKEY" ? RDBVersion.newest.valkey : RDBVersion.newest.redis
        self.init(number)
        guard isReadable(by: rules), isValkey == (name == "VALKEY") else {
            throw RDBFileError(.unreadableVersion(number, newest: newest), at: 0)
        }
    }

    /// The first bytes of a file.
    var magic: [UInt8] {
        let (name, digits) = (isValkey ? "VALKEY" : "REDIS", String(number))
        let zeros = String(repeating: "0", count: Self.magicByteCount - name.utf8.count - digits.utf8.count)
        return Array((name + zeros + digits).utf8)
    }
}
