// The bounds of the HTTP port. docs/security.md lists them.

enum HTTPLimits {
    /// A further connection displaces the one that has waited longest for a request.
    static let connectionCount = 128
    /// The requests that wait for nodes, each on a thread of its own.
    static let workCount = 64
    static let workCountOfOnePeer = 16

    static let headerByteCount = 32 << 10
    static let bodyByteCount = 1 << 20

    /// A whole request must arrive within this time after the connection or the last response.
    static let receivingMilliseconds: Int64 = 10_000
    static let workingMilliseconds: Int64 = 60_000
    static let sendingMilliseconds: Int64 = 30_000
}
