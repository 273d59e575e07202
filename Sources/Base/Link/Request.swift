// A command with its arguments, as a client sends it.

package import ApusCluster
package import ApusProtocol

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

    /// AUTH, for the default user if `user` is nil.
    package static func login(user: [UInt8]?, password: [UInt8]) -> Request {
        user.map { ["AUTH", $0, password] } ?? ["AUTH", password]
    }

    /// The request as an array of bulk strings.
    package var encoded: [UInt8] {
        let buffer = ReplyBuffer(capacity: 128)
        write(to: buffer)
        return buffer.unsent.array
    }

    package func write(to buffer: ReplyBuffer) {
        buffer.array(words.count)
        for word in words { word.withBytes { buffer.bulk($0) } }
    }
}
