// The value part of a cold entry. It has all facts that a command can learn without reading the value.
//
//     offset   bytes
//     0        8     bits 0–47 the `ColdHolder`, 48–61 clock of the last read
//     8        8     bits 0–2 type, 3–6 encoding, 7 has the next word, 8–35 size, 36–63 plain bytes
//     16       8     the type of a boxed value, or the first expiry of a field or member
//     …        n     the body: packed bytes, or a place on the disk

public import ApusProtocol

/// Memory: a view of an entry, which owns a reference to the holder and one to the body.
@safe
public struct ColdValue {
    let bytes: Bytes

    static var headByteCount: Int { 16 }
    static var greatestPlainBytes: Int { 1 << 28 - 1 }
    private static var addressMask: UInt64 { 1 << 48 - 1 }

    private var facts: UInt64 { bytes.word64(at: 8) }
    private var reference: Unmanaged<ColdHolder> {
        unsafe unsafeBitCast(bytes.word64(at: 0) & Self.addressMask, to: Unmanaged<ColdHolder>.self)
    }
    private var readMark: UInt64 { bytes.word64(at: 0) >> 48 }
    private var hasDetail: Bool { facts & 0x80 != 0 }
    private var bodyOffset: Int { Self.headByteCount + (hasDetail ? 8 : 0) }

    public var holder: ColdHolder { unsafe reference.takeUnretainedValue() }
    public var body: Bytes { bytes[bodyOffset..<bytes.count] }
    var type: ValueType { ValueType(rawValue: UInt8(facts & 7)) ?? .string }
    var encoding: Encoding { Encoding(rawValue: UInt8(facts >> 3 & 15)) ?? .raw }
    /// The length of a string, or the number of elements.
    var size: Int { Int(facts >> 8 & (1 << 28 - 1)) }
    /// The memory that the value had while it was hot.
    public var plainBytes: Int { Int(facts >> 36) }
    /// When the first field of a hash or member of a set expires, in Unix milliseconds.
    var fieldExpiry: Int64? { type != .boxed && hasDetail ? Int64(bitPattern: bytes.word64(at: 16)) : nil }

    var boxedType: (any BoxedValue.Type)? {
        type == .boxed ? unsafe unsafeBitCast(bytes.word64(at: 16), to: Any.Type.self) as? any BoxedValue.Type : nil
    }

    /// Records a read at `clock`, and returns the seconds since the one before it; nil if there was none.
    func noteRead(at clock: UInt64) -> Int? {
        let (former, mark) = (readMark, 1 << 13 | clock & (1 << 13 - 1))
        unsafe UnsafeMutableRawPointer(mutating: bytes.base).storeBytes(
            of: bytes.word64(at: 0) & Self.addressMask | mark << 48,
            as: UInt64.self
        )
        return former == 0 ? nil : Int((mark &- former) & (1 << 13 - 1))
    }

    // MARK: Ownership

    /// Lends `use` the cold form of the value of `entry`, which may be cold already. `use` must give it an owner.
    static func make(for entry: Entry, size: Int, _ holder: ColdHolder, body: [UInt8], _ use: (ColdValue) -> Void) {
        var part: [UInt8] = []
        part.reserveCapacity(headByteCount + 8 + body.count)
        let address = UInt64(UInt(bitPattern: unsafe Unmanaged.passRetained(holder).toOpaque()))
        precondition(address <= addressMask, "an address has more than 48 bits")
        part.append(word: address | (entry.cold?.readMark ?? 0) << 48)
        if let former = entry.cold {
            part.append(former.bytes[8..<former.bodyOffset])
        } else {
            let detail = entry.box.map { Int64(Int(bitPattern: ObjectIdentifier($0.type))) } ?? entry.firstFieldExpiry
            let kind = Int(entry.type.rawValue | entry.encoding.rawValue << 3) | (detail == nil ? 0 : 0x80)
            part.append(word: kind | size << 8 | entry.valueBytes << 36)
            if let detail { part.append(word: detail) }
        }
        part += body
        part.withBytes { bytes in
            holder.tally.add(1, of: ColdValue(bytes: bytes))
            use(ColdValue(bytes: bytes))
        }
    }

    /// Returns the value for one more owner.
    @inline(never)
    func retained() -> ColdValue {
        _ = unsafe reference.retain()
        holder.addReferences(1, to: body)
        holder.tally.add(1, of: self)
        return self
    }

    @inline(never)
    func release() {
        holder.addReferences(-1, to: body)
        holder.tally.add(-1, of: self)
        unsafe reference.release()
    }
}

extension Entry {
    /// Whether the value is packed or on the disk. A lookup never returns such an entry, but a walk does.
    @inlinable public var isCold: Bool { header & Header.isCold != 0 }

    public var cold: ColdValue? {
        @inline(__always) get {
            isCold
                ? unsafe ColdValue(bytes: Bytes(base: base + valueOffset(header), count: Header.valueCount(header)))
                : nil
        }
    }

    /// The exact time, of which a table knows only a lower bound.
    fileprivate var firstFieldExpiry: Int64? {
        guard encoding == .hashTable else { return nil }
        let table = unsafe ElementTable(base: structure)
        guard table.volatileCount > 0 else { return nil }
        var first = Int64.max
        table.forEach { element in
            first = min(first, element.expiry ?? .max)
            return true
        }
        return first
    }

    /// The part of `usedBytes` that the key does not need.
    var valueBytes: Int { usedBytes - valueOffset(header) }
}

extension [UInt8] {
    mutating func append(word: some FixedWidthInteger & BitwiseCopyable) {
        unsafe Swift.withUnsafeBytes(of: word) { unsafe append(contentsOf: $0) }
    }
}
