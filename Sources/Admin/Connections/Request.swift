// A command with its arguments, as a client sends it.

package import ApusCluster

/// A value that can be an argument.
package protocol RequestWord {
    var requestBytes: [UInt8] { get }
}

extension String: RequestWord { package var requestBytes: [UInt8] { Array(utf8) } }
extension Int: RequestWord { package var requestBytes: [UInt8] { description.requestBytes } }
extension Int64: RequestWord { package var requestBytes: [UInt8] { description.requestBytes } }
extension NodeID: RequestWord { package var requestBytes: [UInt8] { description.requestBytes } }
extension [UInt8]: RequestWord { package var requestBytes: [UInt8] { self } }

package struct Request: Sendable, ExpressibleByArrayLiteral {
    package var words: [[UInt8]]

    package init(words: [[UInt8]]) { self.words = words }
    package init(_ words: [any RequestWord]) { self.words = words.map(\.requestBytes) }
    package init(arrayLiteral words: any RequestWord...) { self.init(words) }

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

    func encode(into bytes: inout [UInt8]) {
        bytes += "*\(words.count)\r\n".utf8
        for word in words {
            bytes += "$\(word.count)\r\n".utf8
            bytes += word
            bytes += "\r\n".utf8
        }
    }
}
