// Strings: writing them as a whole, and changing them in place.

public import ApusProtocol

/// The bytes of a string, lent to be changed. They are valid until the next change of the keyspace.
@safe
public struct MutableBytes {
    private let base: UnsafeMutableRawPointer
    public let count: Int
    /// The block of a string that is outside its entry. A snapshot may still need its bytes.
    private let block: StringBlock?
    @safe fileprivate unowned(unsafe) var journal: Journal?

    init(base: UnsafeMutableRawPointer, count: Int, of block: StringBlock? = nil) {
        unsafe self.base = base
        self.count = count
        self.block = block
    }

    public subscript(index: Int) -> UInt8 {
        get {
            precondition(index >= 0 && index < count, "the index is outside of the string")
            return unsafe base.load(fromByteOffset: index, as: UInt8.self)
        }
        nonmutating set {
            precondition(index >= 0 && index < count, "the bytes to write are outside of the string")
            willChange(index..<index + 1)
            unsafe base.storeBytes(of: newValue, toByteOffset: index, as: UInt8.self)
        }
    }

    /// Copies `bytes` to `offset`. They must fit.
    public func write(_ bytes: Bytes, at offset: Int) {
        precondition(offset >= 0 && bytes.count <= count - offset, "the bytes to write are outside of the string")
        willChange(offset..<offset + bytes.count)
        unsafe (base + offset).copyMemory(from: bytes.base, byteCount: bytes.count)
    }

    public var bytes: Bytes { unsafe Bytes(base: base, count: count) }

    @inline(__always)
    private func willChange(_ range: Range<Int>) {
        guard let block else { return }
        block.preserve(range)
        journal?.note(bytes: range, of: block)
    }

    func clear(_ range: Range<Int>) {
        precondition(range.lowerBound >= 0 && range.upperBound <= count, "the bytes to write are outside of the string")
        // One system call costs less than hundreds of page faults.
        if range.count >= 2 << 20 { unsafe Pages.populate(base + range.lowerBound, count: range.count) }
        unsafe (base + range.lowerBound).initializeMemory(as: UInt8.self, repeating: 0, count: range.count)
    }
}

extension Keyspace {
    /// Sets the value of `key` to the string `value`, whatever the old value is. The canonical text of a 64-bit integer
    /// is stored as an integer.
    ///
    /// - Parameter value: its bytes must not belong to the entry of this key.
    /// - Parameter input: the buffer that may contain `value`. A huge string takes its block, and is not copied.
    /// - Returns: whether the key is new.
    @discardableResult @inlinable @inline(__always)
    public func set(
        _ key: Key,
        in database: Int,
        to value: Bytes,
        expiry: ExpiryRule = .discard,
        from input: @autoclosure () -> InputBuffer? = nil
    ) -> Bool {
        if let number = parseInteger(value) { return set(key, in: database, to: number, expiry: expiry) }
        if case .discard = expiry, overwrite(key, in: database, with: value) { return false }
        if value.count >= 1 << 16 { return setLong(key, in: database, to: value, expiry: expiry, from: input()) }
        return setText(key, in: database, to: value, expiry: expiry)
    }

    @usableFromInline @inline(never)
    func setLong(_ key: Key, in database: Int, to text: Bytes, expiry: ExpiryRule, from input: InputBuffer?) -> Bool {
        let place = findKey(key, in: database, writing: true)
        guard let input, let block = StringBlock(taking: text, from: input, memory: memory) else {
            return putLarge(text, rule: expiry, under: key, at: place, in: database)
        }
        return put(.outside(block), rule: expiry, under: key, at: place, in: database)
    }

    /// Overwrites a string in place with `text` of the same length. Returns false, and changes nothing, if this fast
    /// path does not apply. The caller must then use `setText`.
    ///
    /// The fast path is a separate function, so that it has to push few registers to the stack.
    @usableFromInline @inline(never)
    func overwrite(_ key: Key, in database: Int, with text: Bytes) -> Bool {
        guard recordsClock, let entry = lookUpQuickly(key, in: database), entry.overwrite(text) else { return false }
        noteClock(in: entry)
        return true
    }

    /// Sets the value of `key` to `number`, whatever the old value is. Returns whether the key is new.
    @discardableResult
    public func set(_ key: Key, in database: Int, to number: Int64, expiry: ExpiryRule = .discard) -> Bool {
        put(.integer(number), rule: expiry, under: key, at: findKey(key, in: database, writing: true), in: database)
    }

    /// Sets the value of `key` to `text`, whatever the old value is. It is stored as bytes even if it is the text of an
    /// integer. Returns whether the key is new.
    @discardableResult
    public func setText(_ key: Key, in database: Int, to text: Bytes, expiry: ExpiryRule = .discard) -> Bool {
        let place = findKey(key, in: database, writing: true)
        guard Keyspace.fits(text.count, keyCount: key.bytes.count) else {
            return putLarge(text, rule: expiry, under: key, at: place, in: database)
        }
        let encoding = text.count <= Encoding.longestEmbedded ? Encoding.embedded : .raw
        return put(.short(text, encoding), rule: expiry, under: key, at: place, in: database)
    }

    /// Changes the number of a string that is stored as an integer. This needs no further lookup.
    public func store(_ number: Int64, in entry: Entry) {
        precondition(entry.isInteger, "the entry is not stored as an integer")
        entry.integer = number
    }

    /// Extends the string under `key` with zero bytes to at least `byteCount` bytes, and lends it to be changed. If the
    /// key does not exist, it is created. If it exists, its value must be a string.
    public func edit(_ key: Key, in database: Int, growingTo byteCount: Int) -> MutableBytes {
        let (string, previousCount) = makeRaw(key, in: database, byteCount: byteCount)
        if previousCount < string.count { string.clear(previousCount..<string.count) }
        return string
    }

    /// Creates a string that is not in the keyspace yet.
    public func makeDetached(_ string: Bytes, key: Bytes, expiry: Int64? = nil) -> DetachedEntry {
        let payload: Payload
        if let number = parseInteger(string) {
            payload = .integer(number)
        } else if Keyspace.fits(string.count, keyCount: key.count) {
            payload = .short(string, string.count <= Encoding.longestEmbedded ? .embedded : .raw)
        } else {
            payload = .outside(StringBlock(copying: string, memory: memory))
        }
        return detached(payload, key: key, expiry: expiry)
    }

    /// Appends `suffix` to the string under `key`. Creates the key if it does not exist.
    ///
    /// - Parameter suffix: its bytes must not belong to the entry of this key.
    /// - Returns: the new length of the string.
    @discardableResult
    public func append(_ suffix: Bytes, to key: Key, in database: Int) -> Int {
        guard let entry = find(key, in: database, writing: true)?.entry else {
            set(key, in: database, to: suffix)
            return suffix.count
        }
        let previousCount = entry.string.byteCount
        let (string, _) = makeRaw(key, in: database, byteCount: previousCount + suffix.count)
        string.write(suffix, at: previousCount)
        return string.count
    }
}

extension Keyspace {
    /// Whether a string of `byteCount` bytes fits into its entry. The size of an expiry is always counted, so that
    /// EXPIRE never has to move the string out of the entry.
    @inline(__always)
    static func fits(_ byteCount: Int, keyCount: Int) -> Bool {
        Entry.byteCount(keyCount: keyCount, hasExpiry: true, payload: byteCount) <= Entry.largest
    }

    /// Stores a string that is too long for the entry under `key`, in its own block.
    @inline(never)
    private func putLarge(
        _ text: Bytes,
        rule: ExpiryRule,
        under key: Key,
        at place: Table.EntryPosition?,
        in database: Int
    ) -> Bool {
        let block = StringBlock(copying: text, memory: memory)
        return put(.outside(block), rule: rule, under: key, at: place, in: database)
    }

    /// Stores `payload` under `key`, applies `rule` to the expiry, and returns whether the key is new. Inlining
    /// specializes the code for the kind of payload, which halves the instructions of a SET over a value of the same
    /// size.
    @inline(__always)
    private func put(
        _ payload: Payload,
        rule: ExpiryRule,
        under key: Key,
        at place: Table.EntryPosition?,
        in database: Int
    ) -> Bool {
        let previous = place?.entry
        let expiry: Int64? =
            switch rule {
            case .discard: nil
            case .keep: previous?.expiry
            case .at(let time): time
            }
        if let previous, previous.isOutside { freeReplaced(previous, in: database) }
        if let previous, (expiry != nil) == previous.hasExpiry, previous.rewrite(payload) {
            if let expiry { previous.expiryTime = expiry }
            touch(previous)
            return false
        }
        let entry = put(payload, expiry: expiry, under: key, at: place, in: database)
        if previous != nil { touch(entry) }
        return previous == nil
    }

    /// Converts the string under `key` to the encoding `.raw` and extends it to at least `byteCount` bytes. The new
    /// bytes are not initialized.
    ///
    /// - Returns: the string and its previous length.
    private func makeRaw(_ key: Key, in database: Int, byteCount: Int) -> (MutableBytes, previousCount: Int) {
        guard let place = find(key, in: database, writing: true) else {
            guard Keyspace.fits(byteCount, keyCount: key.bytes.count) else {
                // No spare capacity: most strings that are created with this size do not grow.
                let block = StringBlock(count: byteCount, capacity: byteCount, memory: memory)
                return (put(.outside(block), expiry: nil, under: key, at: nil, in: database).mutableBytes, 0)
            }
            let entry = put(.short(key.bytes[0..<0], .raw), expiry: nil, under: key, at: nil, in: database)
            guard byteCount > 0 else { return (entry.mutableBytes, 0) }
            return makeRaw(key, in: database, byteCount: byteCount)
        }
        let entry = place.entry
        touch(entry)
        if entry.isOutside {
            let previousCount = entry.block.count
            grow(entry, to: byteCount)
            var string = entry.mutableBytes
            string.journal = journal(of: entry)
            return (string, previousCount)
        }
        return entry.string.withBytes { string in
            let newCount = max(byteCount, string.count)
            let rewritten = rewriteRaw(string, count: newCount, under: key, at: place, in: database)
            return (rewritten.mutableBytes, string.count)
        }
    }

    /// Resizes a string that is in its entry to `count` bytes. Moves it to its own block if it no longer fits.
    private func rewriteRaw(
        _ string: Bytes,
        count: Int,
        under key: Key,
        at place: Table.EntryPosition,
        in database: Int
    ) -> Entry {
        let previous = place.entry
        if Keyspace.fits(count, keyCount: key.bytes.count) {
            if previous.encoding == .raw, previous.resizeInline(to: count) { return previous }
            // `put` cannot read from the entry that it overwrites. So the bytes are first copied to a temporary block.
            let copy = StringBlock(count: count, capacity: count, memory: memory)
            defer { copy.free(to: memory) }
            copy.mutableBytes.write(string, at: 0)
            let payload = Payload.short(copy.bytes, .raw)
            return put(payload, expiry: previous.expiry, under: key, at: place, in: database)
        }
        let block = StringBlock(count: count, capacity: Keyspace.capacity(for: count), memory: memory)
        block.mutableBytes.write(string, at: 0)
        return put(.outside(block), expiry: previous.expiry, under: key, at: place, in: database)
    }

    /// Gives the string a block that may be changed, with at least `byteCount` bytes.
    private func grow(_ entry: Entry, to byteCount: Int) {
        let block = entry.block
        let count = max(byteCount, block.count)
        if count <= block.capacity, !block.isReadAsArgument {
            if count > block.count { journal(of: entry)?.noteEnd(from: block.count, of: block) }
            block.count = count
            return
        }
        let capacity = count > block.count ? Keyspace.capacity(for: count) : count
        let copy = StringBlock(count: count, capacity: capacity, memory: memory)
        copy.mutableBytes.write(block.bytes, at: 0)
        freeValue(of: entry, lazily: false)
        entry.block = copy
    }

    /// The capacity for a string that grows: twice its length, or 1 MiB more if it is longer than 1 MiB. It is rounded
    /// up to fill the allocated block.
    private static func capacity(for byteCount: Int) -> Int {
        SizeClass.byteCount(16 + byteCount + min(byteCount, 1 << 20)) - 16
    }
}

extension StringBlock {
    var mutableBytes: MutableBytes { unsafe MutableBytes(base: content, count: count, of: self) }
}

extension Entry {
    /// The bytes of a string that is not an integer.
    fileprivate var mutableBytes: MutableBytes {
        if isOutside { return block.mutableBytes }
        let header = header
        return unsafe MutableBytes(base: base + valueOffset(header), count: Header.valueCount(header))
    }

    /// Changes the length of the string in the entry to `count`. Returns false if the entry would need another size
    /// class.
    fileprivate func resizeInline(to count: Int) -> Bool {
        let present = byteCount
        let wanted = present - Header.valueCount(header) + count
        guard SizeClass.byteCount(wanted) == SizeClass.byteCount(present) else { return false }
        header = header & ~(0xFFFF << 48) | UInt64(count) << 48
        return true
    }
}
