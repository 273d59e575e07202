// Writes keys and function libraries as commands: for a base file without the RDB format (`aof-use-rdb-preamble no`),
// or for another node.

public import ApusKeyspace
public import ApusProtocol

/// Encodes the base of an append-only file sequentially, and passes the bytes to `output` in pieces.
///
/// Redis 7.0 can load the file, unless hash fields have an expiry. Such fields need Redis 8.0 or Valkey 9.0. The
/// producers of streams need Redis 8.6, and set members with an expiry and blessed keys need Redis 8.12.
public struct AOFBaseEncoder {
    private var commands: CommandWriter
    /// The consumer groups of the large stream that is being written. They are written after the stream's entries.
    private var groups: CopiedGroups?
    private let writesProducers: Bool

    /// The number of elements that one command adds at most, as in Redis.
    private static let itemsPerCommand = 64

    /// - Parameters:
    ///   - logOffset: the change log offset that is written in each checksum line (`AOFBlock`). Nil omits
    ///     the checksum lines, for commands that are sent to another node.
    ///   - serverVersion: the version that the file names; nil leaves the line of `AOFFormat` out.
    ///   - writesProducers: false for a node of Valkey, which lacks the commands about the producers of streams.
    ///   - output: gets the bytes of the file. They are valid during the call.
    public init(
        logOffset: Int64?,
        serverVersion: String? = nil,
        writesProducers: Bool = true,
        output: @escaping (Bytes) -> Void
    ) {
        commands = CommandWriter(logOffset: logOffset, serverVersion: serverVersion, output: output)
        self.writesProducers = writesProducers
    }

    /// Writes the source text of a function library.
    public mutating func write(library source: Bytes) {
        commands.begin("FUNCTION", argumentCount: 2)
        commands.write("LOAD")
        commands.write(source)
    }

    /// Writes a command with its name.
    public mutating func write(command words: [[UInt8]]) {
        commands.begin(words[0].text, argumentCount: words.count - 1)
        for word in words.dropFirst() { word.withBytes { commands.write($0) } }
    }

    /// Writes bytes that other servers ignore, as the argument of a PING.
    public mutating func write(record: Bytes) {
        if PlacementRule(record: record) != nil { commands.write(comment: AOFFormat.ruleLine) }
        commands.begin("PING", argumentCount: 1)
        commands.write(record)
    }

    /// Begins a database.
    public mutating func begin(database: Int) {
        commands.begin("SELECT", argumentCount: 1)
        commands.write(Int64(database))
    }

    /// Writes the next key of the current database.
    public mutating func write(_ entry: Entry, in keyspace: Keyspace) {
        let key = entry.key
        switch entry.type {
        case .string:
            commands.begin("SET", argumentCount: 2)
            commands.write(key)
            commands.write(entry.string)
        case .list:
            let list = ListValue(entry: entry, keyspace: keyspace)
            writeList(key, count: list.count) { list.forEach(in: 0..<list.count, $0) }
        case .set:
            let set = SetValue(entry: entry, keyspace: keyspace)
            writeSet(key, count: set.count, isVolatile: set.isVolatile) { set.forEachWithExpiry($0) }
        case .sortedSet:
            let set = SortedSetValue(entry: entry, keyspace: keyspace)
            writeSortedSet(key, count: set.count) { set.forEach(in: 0..<set.count, $0) }
        case .hash:
            let hash = HashValue(entry: entry, keyspace: keyspace)
            writeHash(key, count: hash.count) { hash.forEachWithExpiry($0) }
        case .stream:
            let stream = StreamValue(entry: entry, keyspace: keyspace)
            commands.write(stream, key)
            if writesProducers, let messages = stream.savedMessages { commands.write(messages, of: key) }
        case .boxed:
            guard let value = entry.box?.anyValue as? any PiecewiseValue, value.usedBytes > 1 << 20 else {
                return write(
                    payload: DumpPayload.encode(entry, in: keyspace),
                    key,
                    expiry: entry.expiry,
                    isBlessed: entry.isBlessed
                )
            }
            write(piecesOf: value, key)
        }
        end(key, expiry: entry.expiry, isBlessed: entry.isBlessed)
    }

    private mutating func write(piecesOf value: any PiecewiseValue, _ key: Bytes) {
        value.forEachPiece { cursor, piece in
            commands.begin(type(of: value).loadingCommand, argumentCount: 3)
            commands.write(key)
            commands.write(cursor)
            commands.write(piece)
            commands.endLargeBlock()
        }
    }

    /// Writes the next key of the current database as one RESTORE.
    mutating func write(payload: [UInt8], _ key: Bytes, expiry: Int64?, isBlessed: Bool) {
        commands.begin("RESTORE", argumentCount: 4)
        commands.write(key)
        commands.write(0)
        payload.withBytes { commands.write($0) }
        commands.write("REPLACE")
        end(key, expiry: expiry, isBlessed: isBlessed)
    }

    mutating func write(_ note: KeyNote, about key: Bytes) {
        let (name, numbers) = note.words
        commands.begin("CLUSTER", argumentCount: 5 + numbers.count)
        for word in ["SYNCSLOTS", "CAPA", "KEY"] { commands.write(word) }
        commands.write(key)
        commands.write(name)
        for number in numbers { commands.write(number) }
    }

    private mutating func end(_ key: Bytes, expiry: Int64?, isBlessed: Bool) {
        if isBlessed { write(command: Blessing.command(for: key.array)) }
        if let expiry {
            commands.begin("PEXPIREAT", argumentCount: 2)
            commands.write(key)
            commands.write(expiry)
        }
        commands.endLargeBlock()
    }

    /// Begins a large value. Its elements follow in parts.
    public mutating func begin(_ value: CopiedValue) {
        groups = value.stream.map { CopiedGroups(of: $0) }
        if value.type == .stream, value.count == 0 { value.key.withBytes { commands.createEmptyStream($0) } }
    }

    /// Writes the next elements of a large value.
    public mutating func write(_ part: CopiedPart, of value: CopiedValue) {
        value.key.withBytes { key in
            switch value.type {
            case .hash:
                writeHash(key, count: part.count) { body in part.forEachField { body(.bytes($0), .bytes($1), $2) } }
            case .set:
                writeSet(key, count: part.count, isVolatile: value.isVolatile) { body in
                    part.forEachMember { body(.bytes($0), $1) }
                }
            case .sortedSet:
                writeSortedSet(key, count: part.count) { body in part.forEachScore { body(.bytes($0), $1) } }
            case .list: part.forEachNode { node in writeList(key, count: node.count) { node.forEach($0) } }
            case .string:
                var isFirst = part.position == 0
                part.forEachPiece { piece in
                    commands.begin(isFirst ? "SET" : "APPEND", argumentCount: 2)
                    commands.write(key)
                    commands.write(piece)
                    isFirst = false
                }
            case .stream:
                part.forEachEntry(of: value) { commands.write($0, of: key) }
                groups?.add(part, of: value)
            case .boxed: preconditionFailure("a boxed value is copied as a whole")
            }
        }
        commands.endLargeBlock()
    }

    /// Completes a large value.
    public mutating func end(_ value: CopiedValue) {
        value.key.withBytes { key in
            if let stream = value.stream {
                commands.write(stream.state, of: key)
                groups?.forEach { commands.write($0, of: key, stream.state) }
            }
            groups = nil
            if writesProducers, let messages = value.stream?.messages { commands.write(messages, of: key) }
            end(key, expiry: value.expiry, isBlessed: value.isBlessed)
        }
    }

    /// Completes the file.
    public consuming func finish() { commands.endBlock() }

    /// Begins a new command if the element at `index` needs one.
    private mutating func beginItem(_ index: Int, of count: Int, _ name: String, _ key: Bytes, parts: Int = 1) {
        guard index % Self.itemsPerCommand == 0 else { return }
        commands.begin(name, argumentCount: 1 + parts * min(Self.itemsPerCommand, count - index))
        commands.write(key)
    }

    private mutating func writeList(_ key: Bytes, count: Int, _ forEach: ((StringValue) -> Void) -> Void) {
        var index = 0
        forEach { element in
            beginItem(index, of: count, "RPUSH", key)
            commands.write(element)
            index += 1
        }
    }

    private mutating func writeSet(
        _ key: Bytes,
        count: Int,
        isVolatile: Bool,
        _ forEach: ((StringValue, Int64?) -> Void) -> Void
    ) {
        var index = 0
        forEach { member, _ in
            beginItem(index, of: count, "SADD", key)
            commands.write(member)
            index += 1
        }
        guard isVolatile else { return }
        forEach { member, expiry in
            guard let expiry else { return }
            commands.begin("SPEXPIREAT", argumentCount: 5)
            commands.write(key)
            commands.write(expiry)
            commands.write("MEMBERS")
            commands.write(1)
            commands.write(member)
        }
    }

    private mutating func writeSortedSet(_ key: Bytes, count: Int, _ forEach: ((StringValue, Double) -> Void) -> Void) {
        var index = 0
        forEach { member, score in
            beginItem(index, of: count, "ZADD", key, parts: 2)
            withDoubleText(score) { commands.write($0) }
            commands.write(member)
            index += 1
        }
    }

    private mutating func writeHash(
        _ key: Bytes,
        count: Int,
        _ forEach: ((StringValue, StringValue, Int64?) -> Void) -> Void
    ) {
        var count = count
        forEach { field, value, expiry in
            guard let expiry else { return }
            // Redis refuses a later time, so it skips the second command and keeps the field.
            let latest = RDBVersion.latestFieldExpiry
            for time in expiry > latest ? [latest, expiry] : [expiry] {
                commands.begin("HSETEX", argumentCount: 7)
                commands.write(key)
                commands.write("PXAT")
                commands.write(time)
                commands.write("FIELDS")
                commands.write(1)
                commands.write(field)
                commands.write(value)
            }
            count -= 1
        }
        var index = 0
        forEach { field, value, expiry in
            guard expiry == nil else { return }
            beginItem(index, of: count, "HMSET", key, parts: 2)
            commands.write(field)
            commands.write(value)
            index += 1
        }
    }
}
