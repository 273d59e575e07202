// The prefixes of keys about which clients want to be told (CLIENT TRACKING … BCAST).

internal import ApusProtocol
internal import Synchronization

/// A key that has changed, and the client that has changed it.
struct ChangedKey: Sendable {
    let bytes: [UInt8]
    /// The client's ID. Nil if no client made the change, as with expiry and eviction, or if several clients did.
    let changer: Int64?
}

/// Thread: any.
public final class Broadcasts: Sendable {
    /// The clients of a prefix, and whether they want to be told about their own changes.
    private typealias Clients = [SessionAddress: Bool]

    private let prefixes = Mutex(PrefixTable<Clients>())
    private let count = Atomic<Int>(0)

    /// The number of different prefixes.
    public var prefixCount: Int { count.load(ordering: .acquiring) }

    func add(_ client: SessionAddress, _ new: some Sequence<[UInt8]>, includingOwnChanges: Bool) {
        change(new) { $0[client] = includingOwnChanges }
    }

    func remove(_ client: SessionAddress, _ former: [[UInt8]]) { change(former) { $0[client] = nil } }

    private func change(_ changed: some Sequence<[UInt8]>, _ body: (inout Clients) -> Void) {
        prefixes.withLock { prefixes in
            for prefix in changed { prefixes.change(HashableBytes(prefix), from: [:], body) }
            count.store(prefixes.count, ordering: .releasing)
        }
    }

    /// Calls `post` for each client that must be told about some of `keys`. Each prefix has its own message, which its
    /// clients share.
    func tell(_ keys: [ChangedKey], _ post: (Invalidation, SessionAddress) -> Void) {
        let messages = prefixes.withLock { prefixes in
            var messages: [HashableBytes: (keys: [ChangedKey], clients: Clients)] = [:]
            for key in keys {
                key.bytes.withBytes { bytes in
                    prefixes.forEachPrefix(of: bytes) { messages[$0, default: ([], $1)].keys.append(key) }
                }
            }
            return Array(messages.values)
        }
        for (keys, clients) in messages {
            let shared = Invalidation(keys.map(\.bytes))
            for (client, includesOwnChanges) in clients {
                let foreign = includesOwnChanges ? keys : keys.filter { $0.changer != client.id }
                if foreign.count == keys.count {
                    post(shared, client)
                } else if !foreign.isEmpty {
                    post(Invalidation(foreign.map(\.bytes)), client)
                }
            }
        }
    }
}
