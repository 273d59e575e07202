// Decodes DUMP payloads for tools, which compare values of different servers and encodings.

internal import ApusCommands
package import ApusKeyspace
internal import ApusPersistence
package import ApusProtocol
internal import ApusTimeSeries

/// Thread: one.
package final class PayloadInspector {
    private let keyspace = Keyspace(databaseCount: 1, seed: 0)
    private let rules = RDBReadingRules(valueTypes: Feature.allValueTypes)

    package init() {}

    /// The memory that a node of Apus needs for the key; nil if the payload is invalid.
    package func byteCount(of payload: [UInt8], key: [UInt8], expiry: Int64?) -> Int? {
        inspect(payload, key: key, expiry: expiry, ifEmpty: 0) { keyspace.memoryUsage(of: $0) }
    }

    /// The same, and the room that the key needs on a node with cold values.
    ///
    /// - Parameter sample: gets the bytes that such a node would compress.
    package func sizes(of payload: [UInt8], key: [UInt8], expiry: Int64?, sample: (Bytes) -> Void) -> (
        hot: Int, cold: ColdFootprint
    )? {
        inspect(payload, key: key, expiry: expiry, ifEmpty: (0, ColdFootprint())) {
            (keyspace.memoryUsage(of: $0), keyspace.coldFootprint(of: $0, sample: sample))
        }
    }

    /// The digest of DEBUG DIGEST-VALUE, which does not depend on the encoding. It is empty if nothing is left of the
    /// value at `time`, and nil if the payload is invalid.
    ///
    /// - Parameter time: in Unix milliseconds. Fields and members that expire earlier do not count.
    package func digest(of payload: [UInt8], at time: Int64) -> String? {
        keyspace.now = time
        return inspect(payload, key: [], expiry: nil, ifEmpty: "") { entry in
            if entry.type == .hash {
                var hasField = false
                HashValue(entry: entry, keyspace: keyspace).forEachWithExpiry { _, _, expiry in
                    if expiry ?? .max >= time { hasField = true }
                }
                guard hasField else { return "" }
            }
            if entry.type == .set, SetValue(entry: entry, keyspace: keyspace).unexpiredCount == 0 { return "" }
            var digest = DataDigest(includesTimes: true)
            digest.add(valueOf: entry, in: keyspace)
            return digest.text
        }
    }

    /// As `digest`, but with the expired parts and the groups of a stream. A primary does not log all times and counts of
    /// deliveries, nor all idle consumers, so these do not count.
    package func replicatedDigest(of payload: [UInt8]) -> String? {
        keyspace.now = 0
        return inspect(payload, key: [], expiry: nil, ifEmpty: "") { entry in
            var digest = DataDigest(includesTimes: true)
            func add(_ name: [UInt8], _ id: StreamID) {
                (name + " \(id.milliseconds)-\(id.sequence)".utf8).withBytes { digest.append($0) }
            }
            if entry.type == .stream, case let stream = StreamValue(entry: entry, keyspace: keyspace) {
                add([], stream.state.lastID)
                stream.forEachGroup { group in
                    add(group.name.array, group.lastID)
                    for pending in group.releasedEntries { add([], pending.id) }
                    group.forEachConsumer { consumer in
                        group.forEachPending(of: consumer) { pending in
                            add(consumer.name.array, pending.id)
                            return true
                        }
                    }
                }
            }
            digest.add(valueOf: entry, in: keyspace)
            return digest.text
        }
    }

    /// Returns why a payload is invalid; nil if it is valid.
    package func fault(of payload: [UInt8]) -> String? {
        payload.withBytes { payload in
            do throws(DumpError) {
                _ = try DumpPayload.decode(payload, key: payload[0..<0], expiry: nil, in: keyspace, rules)
                return nil
            } catch .content(let error) {
                return error.description
            } catch {
                return error.description(of: payload)
            }
        }
    }

    /// Nil unless the value is a series of a compaction rule (`Entry.ruleLinks`).
    package func ruleLinks(of payload: [UInt8]) -> (name: [UInt8], source: [UInt8]?, destinations: [[UInt8]])? {
        guard payload.withBytes({ DumpPayload.holds($0, oneOf: Feature.timeSeries.valueTypes) }) else { return nil }
        return inspect(payload, key: [], expiry: nil, ifEmpty: nil) { $0.ruleLinks } ?? nil
    }

    private func inspect<Value>(
        _ payload: [UInt8],
        key: [UInt8],
        expiry: Int64?,
        ifEmpty: Value,
        _ body: (Entry) -> Value
    )
        -> Value?
    {
        payload.withBytes { payload in
            key.withBytes { key in
                do throws(DumpError) {
                    return try DumpPayload.decode(payload, key: key, expiry: expiry, in: keyspace, rules).withEntry(
                        body
                    )
                } catch .content(.emptyCollection) {
                    return ifEmpty
                } catch {
                    return nil
                }
            }
        }
    }
}
