// Tests the classification of error replies. The texts are those of Redis 8.8.

import ApusProtocol
import Testing

@Suite struct `An error reply` {
    @Test(arguments: [
        ("-NOAUTH Authentication required.", ErrorKind.noPassword), ("MOVED 3999 127.0.0.1:6381", .moved),
        ("ERR Protocol error: invalid bulk length", .protocolError), ("BUSYKEY Target key name already exists.", nil),
        ("UNBLOCKED client unblocked via CLIENT UNBLOCK", nil), ("-", nil), ("", nil),
    ])
    func `has the kind of its first words`(text: String, expected: ErrorKind?) {
        #expect(ErrorKind(text) == expected)
    }
}
