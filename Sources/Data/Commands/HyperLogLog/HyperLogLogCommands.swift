// HyperLogLog commands: PFADD, PFCOUNT, PFMERGE, and PFDEBUG and PFSELFTEST for tests.

internal import ApusKeyspace
internal import ApusProtocol

public enum HyperLogLogCommands {
    public static let all = [pfadd, pfcount, pfmerge, pfdebug, pfselftest]

    static let pfadd = Command(
        "pfadd",
        "Adds elements to a HyperLogLog.",
        arity: .atLeast(2),
        keys: .one(at: 1, [.readWrite, .insert]),
        flags: [.write, .denyoom, .fast],
        group: .hyperloglog,
        since: "2.8.9",
        syntax: "<key:key> [<element>...]"
    ) { call throws(CommandError) in
        let key = call.key(1)
        let entry = try call.hyperLogLog(key, isRead: false)
        // This check avoids copying the string for a call that raises no register.
        if let entry, !call.raisesAny(of: entry, from: 2) { return call.reply.integer(0) }
        if let entry, entry.string.withBytes({ HyperLogLog.isDense($0) }) {
            var dense = call.keyspace(of: key).edit(key, in: call.database, growingTo: 0)
            for index in 2..<call.arguments.count {
                let (register, value) = HyperLogLog.register(of: call.arguments[index])
                _ = dense.raiseDense(register, to: value)
            }
            call.didChange(key, .string("pfadd"), isNew: false)
            return call.reply.integer(1)
        }

        var log = entry.map { entry in entry.string.withBytes { HyperLogLog($0) } } ?? HyperLogLog()
        let limit = call.keyspace(of: key).limits.sparseHyperLogLogByteCount
        var hasChanged = entry == nil
        for index in stride(from: 2, to: call.arguments.count, by: 1) {
            let (register, value) = HyperLogLog.register(of: call.arguments[index])
            do {
                if try log.raise(register, to: value, sparseLimit: limit) { hasChanged = true }
            } catch {
                throw .corruptedHyperLogLog
            }
        }
        guard hasChanged else { return call.reply.integer(0) }
        log.markOutOfDate()
        call.store(log, under: key)
        call.reply.integer(1)
    }

    static let pfcount = Command(
        "pfcount",
        "Estimates how many different elements one or several HyperLogLogs contain.",
        arity: .atLeast(2),
        keys: .all(from: 1, [.readWrite, .access]),
        flags: [.readonly, .mayReplicate],
        group: .hyperloglog,
        since: "2.8.9",
        complexity: "O(1) for one key, O(N) for N keys",
        syntax: "<key:key>..."
    ) { call throws(CommandError) in
        guard call.arguments.count == 2 else { return try countMerged(call) }
        let key = call.key(1)
        guard let entry = try call.hyperLogLog(key, isRead: true) else { return call.reply.integer(0) }
        if let count = entry.string.withBytes({ HyperLogLog.cachedCount(of: $0) }) {
            return call.reply.integer(Int64(bitPattern: count))
        }
        let count = try entry.countedElements()
        // The count is cached in the string until the registers change.
        let string = call.keyspace(of: key).edit(key, in: call.database, growingTo: 0)
        for index in 0..<8 { string[8 + index] = UInt8(truncatingIfNeeded: count >> UInt64(8 * index)) }
        call.didChange(key)
        call.reply.integer(Int64(bitPattern: count))
    }

    private static func countMerged(_ call: Call) throws(CommandError) {
        var merged = MergedRegisters()
        for index in 1..<call.arguments.count {
            guard let entry = try call.hyperLogLog(call.key(index), isRead: true) else { continue }
            try merged.add(entry)
        }
        call.reply.integer(Int64(bitPattern: merged.count))
    }

    static let pfmerge = Command(
        "pfmerge",
        "Merges several HyperLogLogs into one.",
        arity: .atLeast(2),
        keys: .one(at: 1, [.readWrite, .access, .insert]),
        .all(from: 2, [.readOnly, .access]),
        flags: [.write, .denyoom],
        group: .hyperloglog,
        since: "2.8.9",
        complexity: "O(N) where N is the number of keys",
        syntax: "<destkey:key> [<sourcekey:key>...]"
    ) { call throws(CommandError) in
        var strings: [Bytes] = []
        strings.reserveCapacity(call.arguments.count)
        // Only a sparse string needs registers of one byte each.
        var sparse: MergedRegisters?
        for index in 1..<call.arguments.count {
            guard let entry = try call.hyperLogLog(call.key(index), isRead: true) else { continue }
            if case .bytes(let string) = entry.string, HyperLogLog.isDense(string) {
                strings.append(string)
            } else {
                if sparse == nil { sparse = MergedRegisters() }
                try sparse?.add(entry)
            }
        }
        let key = call.key(1)
        let limit = call.keyspace(of: key).limits.sparseHyperLogLogByteCount
        let merge = { try? union(of: strings, sparse, into: $0, sparseLimit: limit) }
        let former = call.lookUp(key)?.string
        guard var log = former == nil ? HyperLogLog().bytes.withBytes(merge) : former?.withBytes(merge) else {
            throw .corruptedHyperLogLog
        }
        log.markOutOfDate()
        call.store(log, under: key)
        call.reply.ok()
    }

    /// Returns the string `former` with the registers of all sources, one of which it is itself.
    private static func union(
        of dense: [Bytes],
        _ sparse: MergedRegisters?,
        into former: Bytes,
        sparseLimit: Int
    ) throws(HyperLogLog.Corrupted) -> HyperLogLog {
        guard dense.isEmpty else {
            guard var merged = sparse else { return HyperLogLog(unionOf: dense, after: former) }
            for string in dense { try merged.add(string) }
            return HyperLogLog(merged, after: former)
        }
        var log = HyperLogLog(former)
        try sparse?.forEachRaised { (index, value) throws(HyperLogLog.Corrupted) in
            _ = try log.raise(index, to: value, sparseLimit: sparseLimit)
        }
        return log
    }

    // MARK: Debugging and tests

    static let pfdebug = Command(
        "pfdebug",
        "Shows the internal state of a HyperLogLog.",
        arity: .exactly(3),
        keys: .one(at: 2, [.readWrite, .access]),
        flags: [.write, .denyoom, .admin],
        group: .hyperloglog,
        since: "2.8.9",
        status: .system,
        complexity: "N/A",
        syntax: "<subcommand> <key:key>"
    ) { call throws(CommandError) in
        let (word, key) = (call.arguments[1], call.key(2))
        guard call.lookUp(key) != nil else { throw .text("ERR The specified key does not exist") }
        guard let entry = try call.hyperLogLog(key, isRead: false) else { return }
        var log = entry.string.withBytes { HyperLogLog($0) }
        if word.isWord("GETREG") {
            try makeDense(&log, under: key, call)
            call.reply.array(HyperLogLog.registerCount)
            log.bytes.withBytes { bytes in
                for index in 0..<HyperLogLog.registerCount {
                    call.reply.integer(Int(HyperLogLog.denseRegister(index, of: bytes)))
                }
            }
        } else if word.isWord("DECODE") {
            guard !log.isDense else { throw .text("ERR HLL encoding is not sparse") }
            try decode(log, call)
        } else if word.isWord("ENCODING") {
            call.reply.simple(log.isDense ? "dense" : "sparse")
        } else if word.isWord("TODENSE") {
            let wasDense = log.isDense
            try makeDense(&log, under: key, call)
            call.reply.integer(wasDense ? 0 : 1)
        } else {
            call.reply.error("ERR Unknown PFDEBUG subcommand '", quoting: word, "'")
        }
    }

    private static func makeDense(_ log: inout HyperLogLog, under key: Key, _ call: Call) throws(CommandError) {
        guard !log.isDense else { return }
        do { try log.makeDense() } catch { throw .corruptedHyperLogLog }
        call.store(log, under: key)
    }

    /// Replies with the runs as text: `z` for a short run of zeros, `Z` for a long one, `v` for a run of another value.
    private static func decode(_ log: HyperLogLog, _ call: Call) throws(CommandError) {
        var parts: [String] = []
        do {
            try log.bytes.withBytes { (bytes) throws(HyperLogLog.Corrupted) in
                try HyperLogLog.forEachRun(of: bytes) { run, _ in
                    parts.append(
                        run.value > 0 ? "v:\(run.value),\(run.count)" : "\(run.byteCount == 2 ? "Z" : "z"):\(run.count)"
                    )
                }
            }
        } catch {
            throw .corruptedHyperLogLog
        }
        call.reply.bulk(parts.joined(separator: " "))
    }

    static let pfselftest = Command(
        "pfselftest",
        "Tests the HyperLogLog estimates with known elements.",
        arity: .exactly(1),
        flags: .admin,
        group: .hyperloglog,
        since: "2.8.9",
        status: .system,
        complexity: "N/A",
        scope: .nothing
    ) { call throws(CommandError) in
        let failure: StaticString?
        do { failure = try HyperLogLog.selfTest() } catch { throw .corruptedHyperLogLog }
        if let failure { throw .text(failure) }
        call.reply.ok()
    }
}

extension Call {
    /// Returns the entry of `key`. Throws an error if it is not a HyperLogLog.
    fileprivate func hyperLogLog(_ key: Key, isRead: Bool) throws(CommandError) -> Entry? {
        guard let entry = isRead ? read(key) : lookUp(key) else { return nil }
        guard entry.isString else { throw .wrongType }
        guard entry.string.withBytes({ HyperLogLog.isValid($0) }) else {
            throw .text("WRONGTYPE Key is not a valid HyperLogLog string value.")
        }
        return entry
    }

    /// Whether an argument from `first` on raises a register. Also true if a register is unreadable.
    fileprivate func raisesAny(of entry: Entry, from first: Int) -> Bool {
        entry.string.withBytes { bytes in
            let isDense = HyperLogLog.isDense(bytes)
            for index in stride(from: first, to: arguments.count, by: 1) {
                let (register, value) = HyperLogLog.register(of: arguments[index])
                let present =
                    isDense
                    ? HyperLogLog.denseRegister(register, of: bytes) : HyperLogLog.sparseRegister(register, of: bytes)
                guard let present, present >= value else { return true }
            }
            return false
        }
    }

    /// Stores `log` as the string at `key` and keeps the expiry.
    fileprivate func store(_ log: HyperLogLog, under key: Key) {
        let keyspace = keyspace(of: key)
        let isNew = isObserved && !keyspace.contains(key, in: database)
        log.bytes.withBytes { bytes in
            let present = keyspace.lookUp(key, in: database, touching: false)?.string.byteCount
            // A string that does not become shorter is changed in place, so that OBJECT ENCODING still reports `raw`,
            // as in Redis. A string that becomes dense will not grow again, so it is stored without spare capacity.
            if (present ?? 0) <= bytes.count, !log.isDense || present == bytes.count {
                keyspace.edit(key, in: database, growingTo: bytes.count).write(bytes, at: 0)
            } else {
                keyspace.setText(key, in: database, to: bytes, expiry: .keep)
            }
        }
        didChange(key, .string("pfadd"), isNew: isNew)
    }
}

extension Entry {
    fileprivate func countedElements() throws(CommandError) -> UInt64 {
        guard let count = string.withBytes({ try? HyperLogLog.count(of: $0) }) else { throw .corruptedHyperLogLog }
        return count
    }
}

extension MergedRegisters {
    fileprivate mutating func add(_ entry: Entry) throws(CommandError) {
        guard entry.string.withBytes({ (try? add($0)) != nil }) else { throw .corruptedHyperLogLog }
    }
}
