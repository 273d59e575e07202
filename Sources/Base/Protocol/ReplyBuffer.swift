// Writes replies in RESP2 or RESP3 to a buffer.

internal import CApusSystem

/// Output that was not sent or consumed yet: usually replies, but also requests or raw bytes.
///
/// Memory: owns one block that grows by doubling. Bytes that are passed to it are only read during the call.
/// Invariant: `0 ≤ sent ≤ filled ≤ capacity`; bytes `0 ..< filled` are initialized. Thread: one at a time.
@safe
public final class ReplyBuffer {
    @usableFromInline var base: UnsafeMutableRawPointer
    @usableFromInline var capacity: Int
    @usableFromInline var filled = 0
    @usableFromInline var sent = 0
    /// Whether an error was written. The reader of this flag resets it.
    public var hasNewError = false
    /// Whether doubles have up to 17 significant digits, as in Redis 7.0. `exchange` does not change this.
    public var writesAllDigits = false
    /// The limit for unsent bytes, which bounds the memory of a long reply. It is checked only when the end of the
    /// block is reached (see `hasOverflowed`).
    public var limit = Int.max
    /// Whether the limit was exceeded. The buffer has then lost its content, and new bytes are useless until `clear`.
    public private(set) var hasOverflowed = false
    /// The protocol version, 2 or 3. It decides how maps, sets, doubles, nulls and other types are written.
    public var version: UInt8 = 2

    public init(capacity: Int = 16 * 1024) {
        precondition(capacity >= 64, "the capacity must be at least 64 bytes")
        unsafe base = UnsafeMutableRawPointer(apus_allocate(capacity))
        self.capacity = capacity
    }

    deinit { unsafe apus_free(base, capacity) }

    /// The number of unsent bytes.
    @inlinable public var count: Int { filled - sent }
    @inlinable public var isEmpty: Bool { filled == sent }
    /// The size of the allocated block.
    public var allocatedByteCount: Int { capacity }
    /// The position of the next reply. It becomes invalid when bytes are sent or cleared, or when a write compacts a
    /// partly sent buffer.
    @inlinable public var mark: Int { filled }

    /// Removes everything written since `mark`.
    public func rewind(to mark: Int) {
        guard !hasOverflowed else { return }
        precondition(mark >= sent && mark <= filled, "the mark is not within the unsent bytes")
        filled = mark
    }

    /// Returns the first byte written since `mark`; nil if there is none.
    @inlinable
    public func firstByte(since mark: Int) -> UInt8? {
        mark < filled && !hasOverflowed ? unsafe base.load(fromByteOffset: mark, as: UInt8.self) : nil
    }

    /// Returns the bytes written since `mark`, which are valid until the next write.
    public func bytes(since mark: Int) -> Bytes {
        guard !hasOverflowed else { return unsafe Bytes(base: base, count: 0) }
        precondition(mark >= sent && mark <= filled, "the mark is not within the unsent bytes")
        return unsafe Bytes(base: base + mark, count: filled - mark)
    }

    /// The unsent bytes, which are valid until the next write.
    public var unsent: Bytes { unsafe Bytes(base: base + sent, count: filled - sent) }

    /// Removes the first `count` unsent bytes after the socket has taken them.
    public func didSend(_ count: Int) {
        precondition(count >= 0 && count <= filled - sent, "more bytes were sent than the buffer contains")
        sent += count
        if sent == filled { (sent, filled) = (0, 0) }
    }

    /// Removes all bytes. Frees a block that has grown beyond `limit`.
    public func clear(keeping limit: Int = 1 << 20) {
        (sent, filled) = (0, 0)
        hasOverflowed = false
        guard capacity > limit else { return }
        unsafe apus_free(base, capacity)
        capacity = 16 * 1024
        unsafe base = UnsafeMutableRawPointer(apus_allocate(capacity))
    }

    /// Replaces the block of an empty buffer with a small one, so that a buffer at rest costs nearly nothing.
    @inline(__always)
    package func shrinkIfEmpty() {
        guard capacity > Self.restingCapacity, isEmpty else { return }
        unsafe apus_free(base, capacity)
        (sent, filled, capacity) = (0, 0, Self.restingCapacity)
        unsafe base = UnsafeMutableRawPointer(apus_allocate(capacity))
    }

    package static var restingCapacity: Int { 128 }

    /// Drops the content, as if the limit was exceeded.
    public func overflow() {
        hasOverflowed = true
        (sent, filled) = (0, 0)
    }

    /// Exchanges all state of the two buffers except `writesAllDigits`, without copying bytes.
    public func exchange(with other: ReplyBuffer) {
        unsafe (base, other.base) = (other.base, base)
        (capacity, other.capacity) = (other.capacity, capacity)
        (filled, other.filled) = (other.filled, filled)
        (sent, other.sent) = (other.sent, sent)
        (hasNewError, other.hasNewError) = (other.hasNewError, hasNewError)
        (limit, other.limit) = (other.limit, limit)
        (hasOverflowed, other.hasOverflowed) = (other.hasOverflowed, hasOverflowed)
        (version, other.version) = (other.version, version)
    }

    // MARK: Raw bytes

    /// Reserves capacity for `count` more bytes.
    @inlinable @inline(__always)
    public func reserve(_ count: Int) {
        if filled &+ count > capacity { grow(by: count) }
    }

    /// The block grows beyond `limit` by so many bytes.
    private static var spareByteCount: Int { 64 << 10 }

    @usableFromInline @inline(never)
    func grow(by count: Int) {
        if filled - sent > limit { overflow() }
        if sent > 0 {
            unsafe base.copyMemory(from: base + sent, byteCount: filled - sent)
            (sent, filled) = (0, filled - sent)
        }
        var wanted = capacity
        while wanted < filled + count { wanted *= 2 }
        guard wanted > capacity else { return }
        // The next check of the limit must come soon after it is reached.
        if wanted - Self.spareByteCount > limit { wanted = max(filled + count, limit + Self.spareByteCount) }
        guard wanted > capacity else { return }
        wanted = apus_size_class(wanted)  // So that the memory of a client is counted exactly.
        let larger = unsafe UnsafeMutableRawPointer(apus_allocate(wanted))
        unsafe larger.unsafelyUnwrapped.copyMemory(from: base, byteCount: filled)
        unsafe apus_free(base, capacity)
        unsafe base = larger.unsafelyUnwrapped
        capacity = wanted
    }

    public func append(_ bytes: Bytes) {
        reserve(bytes.count)
        put(bytes)
    }

    @inlinable
    public func append(byte: UInt8) {
        reserve(1)
        unsafe base.storeBytes(of: byte, toByteOffset: filled, as: UInt8.self)
        filled &+= 1
    }

    /// This function is inlined, so that a short text known at compile time takes only one or two stores.
    @inlinable @inline(__always)
    public func append(_ text: StaticString) {
        reserve(text.utf8CodeUnitCount)
        unsafe (base + filled).copyMemory(from: text.utf8Start, byteCount: text.utf8CodeUnitCount)
        filled &+= text.utf8CodeUnitCount
    }

    public func append(digitsOf number: Int64) {
        reserve(longestIntegerText)
        filled &+= unsafe writeInteger(number, to: base + filled)
    }

    @_disfavoredOverload
    public func append(_ text: String) { text.withUTF8Bytes { append($0) } }

    // The `put` functions do not check the capacity. The caller must call `reserve` first.

    @inline(__always)
    private func put(_ bytes: Bytes) {
        unsafe bytes.copy(to: base + filled)
        filled &+= bytes.count
    }

    @inline(__always)
    private func putLineEnd() {
        unsafe base.storeBytes(of: UInt16(0x0A0D).littleEndian, toByteOffset: filled, as: UInt16.self)
        filled &+= 2
    }

    private static var longestHeader: Int { 1 + 20 + 2 }

    /// Writes a type byte, a decimal number and the end of the line. Nearly everything in RESP begins like this.
    @inline(__always)
    private func putHeader(_ type: UInt8, _ number: Int64) {
        guard UInt64(bitPattern: number) < 100 else { return putLongHeader(type, number) }
        unsafe filled &+= putShortHeader(type, UInt32(truncatingIfNeeded: number), to: base + filled)
    }

    /// Writes a header with a number below 100. Returns the number of bytes written.
    @unsafe @inline(__always)
    private func putShortHeader(_ type: UInt8, _ number: UInt32, to place: UnsafeMutableRawPointer) -> Int {
        guard number >= 10 else {
            let line = UInt32(type) | (0x30 &+ number) << 8 | 0x0A0D_0000
            unsafe place.storeBytes(of: line.littleEndian, as: UInt32.self)
            return 4
        }
        let tens = (number &* 205) >> 11  // divides by ten
        let line = UInt32(type) | (0x30 &+ tens) << 8 | (0x30 &+ number &- tens &* 10) << 16 | 0x0D00_0000
        unsafe place.storeBytes(of: line.littleEndian, as: UInt32.self)
        unsafe place.storeBytes(of: 0x0A, toByteOffset: 4, as: UInt8.self)
        return 5
    }

    @inline(never)
    private func putLongHeader(_ type: UInt8, _ number: Int64) {
        unsafe base.storeBytes(of: type, toByteOffset: filled, as: UInt8.self)
        unsafe filled += 1 + writeInteger(number, to: base + filled + 1)
        putLineEnd()
    }

    @inline(__always)
    private func header(_ type: UInt8, _ number: Int64) {
        reserve(Self.longestHeader)
        putHeader(type, number)
    }

    // MARK: Replies of both versions

    public func ok() { append("+OK\r\n") }
    /// Writes a text known at compile time as a simple string.
    public func simple(_ text: StaticString) {
        append("+")
        append(text)
        append("\r\n")
    }
    @_disfavoredOverload
    public func simple(_ text: String) { append("+" + text + "\r\n") }
    /// Writes bytes from a client as a simple string. The text is cut at the first zero byte, and CR and LF become
    /// spaces.
    public func simple(quoting text: Bytes) {
        append("+")
        quote(text)
        append("\r\n")
    }

    public func integer(_ value: Int64) { header(UInt8(ascii: ":"), value) }
    public func integer(_ value: Int) { header(UInt8(ascii: ":"), Int64(value)) }

    public func bulk(_ value: Bytes) {
        let (start, count) = (filled, value.count)
        guard count < 100, start &+ Self.longestHeader &+ 100 <= capacity else { return bulkOnSlowPath(value) }
        // Properties are copied to local variables, because the compiler would reload them after each raw write. `copy`
        // may make a call, and comes last so that no registers have to be saved across it.
        let line = unsafe base + start
        let header = unsafe putShortHeader(UInt8(ascii: "$"), UInt32(truncatingIfNeeded: count), to: line)
        unsafe line.storeBytes(of: UInt16(0x0A0D).littleEndian, toByteOffset: header &+ count, as: UInt16.self)
        filled = start &+ header &+ count &+ 2
        unsafe value.copy(to: line + header)
    }

    @inline(never)
    private func bulkOnSlowPath(_ value: Bytes) {
        guard !hasOverflowed else { return }
        reserve(Self.longestHeader &+ value.count &+ 2)
        putHeader(UInt8(ascii: "$"), Int64(value.count))
        put(value)
        putLineEnd()
    }
    @_disfavoredOverload
    public func bulk(_ text: String) { text.withUTF8Bytes { bulk($0) } }
    public func bulk(_ text: StaticString) {
        unsafe bulk(Bytes(base: text.utf8Start, count: text.utf8CodeUnitCount))
    }
    /// Writes the decimal text of the number as a bulk string.
    public func bulk(_ value: Int64) {
        let digits = integerTextByteCount(value)
        reserve(2 * Self.longestHeader)
        putHeader(UInt8(ascii: "$"), Int64(digits))
        unsafe filled += writeInteger(value, to: base + filled)
        putLineEnd()
    }

    public func array(_ count: Int) { header(UInt8(ascii: "*"), Int64(count)) }

    /// Writes an error. `text` begins with its code, as in `ERR syntax error`. Line ends in it become spaces.
    @_disfavoredOverload
    public func error(_ text: String) {
        beginError()
        var line = Array(text.utf8)
        for index in line.indices where line[index] == 0x0d || line[index] == 0x0a { line[index] = 0x20 }
        line.withBytes { append($0) }
        append("\r\n")
    }
    public func error(_ text: StaticString) {
        beginError()
        append(text)
        append("\r\n")
    }

    /// Writes an error that quotes bytes from a client. The quotation ends at a zero byte. Line ends in it become
    /// spaces.
    public func error(_ text: String, quoting quoted: Bytes, _ rest: String = "") {
        beginError()
        append(text)
        quote(quoted)
        append(rest)
        append("\r\n")
    }

    /// Writes an error that quotes two texts from a client.
    public func error(_ text: String, quoting first: Bytes, _ between: String, quoting second: Bytes, _ rest: String) {
        beginError()
        append(text)
        quote(first)
        append(between)
        quote(second)
        append(rest)
        append("\r\n")
    }

    private func beginError() {
        hasNewError = true
        append("-")
    }

    private func quote(_ quoted: Bytes) {
        reserve(quoted.count)
        for index in 0..<quoted.count {
            guard quoted[index] != 0 else { break }
            let isLineEnd = quoted[index] == UInt8(ascii: "\r") || quoted[index] == UInt8(ascii: "\n")
            unsafe base.storeBytes(of: isLineEnd ? 0x20 : quoted[index], toByteOffset: filled, as: UInt8.self)
            filled &+= 1
        }
    }

    /// Opens an array whose length is not known yet. Returns the position to pass to `closeArray`.
    public func openArray() -> Int { filled }
    /// Inserts the header for `count` elements before everything written since `opening`.
    public func closeArray(_ opening: Int, count: Int) { insertHeader(UInt8(ascii: "*"), count, at: opening) }
    public func closeSet(_ opening: Int, count: Int) {
        insertHeader(UInt8(ascii: version == 3 ? "~" : "*"), count, at: opening)
    }
    public func closeMap(_ opening: Int, pairs: Int) {
        insertHeader(UInt8(ascii: version == 3 ? "%" : "*"), version == 3 ? pairs : pairs * 2, at: opening)
    }

    private func insertHeader(_ type: UInt8, _ count: Int, at opening: Int) {
        guard !hasOverflowed else { return }
        let end = filled
        header(type, Int64(count))
        moveForward(since: end, to: opening)
    }

    /// Moves the bytes after `mark` to the position `opening`, which is an earlier mark. The bytes from `opening` to
    /// `mark` then follow the moved bytes.
    public func moveForward(since mark: Int, to opening: Int) {
        guard !hasOverflowed else { return }
        precondition(opening >= sent && opening <= mark && mark <= filled, "the mark is not within the unsent bytes")
        let (count, distance) = (filled - mark, mark - opening)
        reserve(count)
        guard !hasOverflowed else { return }
        // `reserve` may have moved the bytes to the start of the block.
        let target = unsafe base + (filled - count - distance)
        // The spare capacity after the bytes serves as temporary storage.
        unsafe (base + filled).copyMemory(from: target + distance, byteCount: count)
        unsafe (target + count).copyMemory(from: target, byteCount: distance)
        unsafe target.copyMemory(from: base + filled, byteCount: count)
    }

    // MARK: Replies that depend on the protocol version

    public func null() { append((version == 3 ? "_\r\n" : "$-1\r\n") as StaticString) }
    public func nullArray() { append((version == 3 ? "_\r\n" : "*-1\r\n") as StaticString) }
    public func map(_ pairs: Int) {
        version == 3 ? header(UInt8(ascii: "%"), Int64(pairs)) : header(UInt8(ascii: "*"), Int64(pairs * 2))
    }
    public func set(_ count: Int) { header(UInt8(ascii: version == 3 ? "~" : "*"), Int64(count)) }
    public func push(_ count: Int) { header(UInt8(ascii: version == 3 ? ">" : "*"), Int64(count)) }
    /// Begins an attribute with `pairs` keys and values, which describe the reply after it. Only RESP3 has attributes.
    public func attribute(_ pairs: Int) {
        precondition(version == 3, "RESP2 has no attributes")
        header(UInt8(ascii: "|"), Int64(pairs))
    }
    public func boolean(_ value: Bool) {
        switch (version, value) {
        case (3, true): append("#t\r\n")
        case (3, false): append("#f\r\n")
        default: integer(value ? 1 : 0)
        }
    }
    public func double(_ value: Double) {
        if writesAllDigits {
            withLongText(value) { double(text: $0) }
        } else {
            withDoubleText(value) { double(text: $0) }
        }
    }
    private func double(text: Bytes) {
        guard version == 3 else { return bulk(text) }
        append(",")
        append(text)
        append("\r\n")
    }
    /// Writes an integer of any size, given as decimal text.
    public func bigNumber(_ digits: String) {
        if version == 3 { append("(" + digits + "\r\n") } else { bulk(digits) }
    }
    /// Writes a verbatim string with the format `txt`. In RESP2 it is a plain bulk string.
    public func verbatim(_ text: String) { text.withUTF8Bytes { verbatim($0, format: Array("txt".utf8)) } }
    /// - Parameter format: `txt` or `mkd`. Others are cut or padded to three bytes.
    public func verbatim(_ text: Bytes, format: [UInt8]) {
        guard version == 3 else { return bulk(text) }
        header(UInt8(ascii: "="), Int64(text.count + 4))
        for index in 0..<3 { append(byte: index < format.count ? format[index] : 0x20) }
        append(":")
        append(text)
        append("\r\n")
    }
}
