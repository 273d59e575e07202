// Facts about a request, for the messages and the counts of the tools.

package import ApusLink

extension Request {
    /// The command for messages. It has no argument that could be a secret or a key.
    package var title: String {
        let names = words.prefix(2).map { String(decoding: $0, as: UTF8.self).uppercased() }
        let hasSubcommand = ["CLUSTER", "CONFIG", "ACL", "FUNCTION", "MEMORY"].contains(names.first)
        return names.prefix(hasSubcommand ? 2 : 1).joined(separator: " ")
    }

    /// The size of the encoded request.
    var byteCount: Int {
        words.reduce("*\(words.count)".utf8.count + 2) { $0 + "$\($1.count)".utf8.count + $1.count + 4 }
    }

    /// Names the settings for which a node may refuse a large request. Nil if their least values allow this one.
    var sizeLimits: String? {
        guard byteCount > 1 << 20 else { return nil }
        return "\(title) has \(byteCount) bytes, which may exceed the node's `proto-max-bulk-len` or "
            + "`client-query-buffer-limit`."
    }

    func number(at index: Int) -> Int? {
        words.dropFirst(index).first.flatMap { Int(String(decoding: $0, as: UTF8.self)) }
    }
}
