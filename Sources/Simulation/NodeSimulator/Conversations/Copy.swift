// A copy of a node's data that is built only from the changes that the commands report.

public import ApusCommands
public import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol

/// A second node that applies all changes of the original node, as a replica would. Its clock is ahead, and its hash
/// seed differs. So the data are likely to differ if a reported change depends on the time or on random numbers.
///
/// Use a copy only on the thread that uses the original node.
public final class Copy: ChangeRecorder, @unchecked Sendable {
    public let node = TestNode(seed: 42)
    private let client: TestClient
    /// The names of the reported commands, with one array for each call of `record`.
    public private(set) var groups: [[String]] = []
    /// Changes that the copy has refused, with its reply.
    public private(set) var refusals: [String] = []

    public init(of original: TestNode) {
        client = node.client()
        node.advance(milliseconds: 123_456_789)
        for keyspace in node.core.partitions.take(node.core.partitions.all, at: 0).all { keyspace.lazyExpiry = .ignore }
        original.executors[0].setRecorder(self)
    }

    public func record(_ effects: Effects) {
        var names: [String] = []
        effects.forEach { database, command in
            client.session.database = database
            let reply = client.sendAndWait(command).withBytes { $0.text }
            let words = command.text.split(separator: "\r\n")
            names.append(words[2].uppercased())
            if reply.hasPrefix("-") { refusals.append("\(words): \(reply)") }
        }
        groups.append(names)
    }
}

extension TestNode {
    /// Removes all expired keys and fields.
    public func expireEverything() {
        executors[0].withPartitions(core.partitions.all) {
            for keyspace in executors[0].call.keyspaces {
                while keyspace.expireSlice(budget: 1000, tolerating: 0) {}
                while keyspace.expireFieldsSlice(budget: 1000) {}
            }
        }
    }

    /// One line for each key, with its database, name, expiry and value.
    public var contents: [String] {
        let client = client()
        return (0..<2).flatMap { database in
            client.session.database = database
            return client.words("KEYS", "*").sorted().map { "\(database) \($0): " + client.description(of: $0) }
        }
    }
}

extension TestClient {
    /// Runs a command, and returns the texts and numbers of the reply without its structure.
    func words(_ command: String...) -> [String] {
        let request = ReplyBuffer()
        request.array(command.count)
        for word in command { request.bulk(word) }
        let reply = sendAndWait(request.unsent).withBytes { $0.text }
        return reply.split(separator: "\r\n", omittingEmptySubsequences: false)
            .filter { !$0.hasPrefix("*") && !$0.hasPrefix("$") }
            .dropLast().map(String.init)
    }

    func description(of key: String) -> String {
        let type = words("TYPE", key)[0]
        let value: [String] =
            switch type {
            case "+string": words("GET", key)
            case "+list": words("LRANGE", key, "0", "-1")
            case "+set":
                words("SMEMBERS", key).sorted().flatMap { [$0] + words("SPEXPIRETIME", key, "MEMBERS", "1", $0) }
            case "+zset": words("ZRANGE", key, "0", "-1", "WITHSCORES")
            case "+hash":
                words("HKEYS", key).sorted().flatMap {
                    [$0] + words("HGET", key, $0) + words("HPEXPIRETIME", key, "FIELDS", "1", $0)
                }
            case "+stream": streamDescription(of: key)
            default: words("DUMP", key)
            }
        return ([type] + words("PEXPIRETIME", key) + words("BLESS", "GET", key) + value).joined(separator: " ")
    }

    /// Returns XINFO STREAM FULL without the fields that may differ in a copy: consumer times, the count of duplicate
    /// requests, and the size of the radix tree.
    private func streamDescription(of key: String) -> [String] {
        let words = words("XINFO", "STREAM", key, "FULL", "COUNT", "0")
        let ignored: Set = ["seen-time", "active-time", "iids-duplicates", "radix-tree-nodes", "radix-tree-keys"]
        return words.indices.filter { index in
            !ignored.contains(words[index]) && (index == 0 || !ignored.contains(words[index - 1]))
        }.map { words[$0] }
    }
}
