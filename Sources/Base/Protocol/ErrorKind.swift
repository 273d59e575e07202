// Classifies an error reply where it arrives as bytes. RESP has no other kind than the first words of the text, so this
// is the one place that reads them.

public enum ErrorKind: String, CaseIterable, Sendable {
    case moved = "MOVED"
    case ask = "ASK"
    case tryAgain = "TRYAGAIN"
    case clusterDown = "CLUSTERDOWN"
    case loading = "LOADING"
    case readOnly = "READONLY"
    case staleReplica = "MASTERDOWN"
    case tooFewReplicas = "NOREPLICAS"
    case outOfMemory = "OOM"
    case failingDisk = "MISCONF"
    case slowScript = "BUSY"
    case noSlowScript = "NOTBUSY"
    case noPassword = "NOAUTH"
    case wrongPassword = "WRONGPASS"
    case noPermission = "NOPERM"
    case protectedMode = "DENIED"
    case wrongNode = "WRONGNODE"
    case silentNode = "NODEDOWN"
    // Redis has no code of their own for these.
    case roleChange = "UNBLOCKED force unblock"
    case tooManyClients = "ERR max number"
    case protocolError = "ERR Protocol error"
    case unknownCommand = "ERR unknown command"
    case unknownNode = "ERR Unknown node"
    case badPayload = "ERR DUMP payload"
    case badValue = "ERR Bad data format"
    case library = "ERR Library"
    case indexExists = "Index already"
    case unknownIndex = "Unknown"
    case alias = "Alias"
    case fieldExists = "Duplicate field"

    /// Whether the state of a server or the rights of a user have kept a command from running.
    public var isRefusal: Bool {
        [
            .clusterDown, .loading, .readOnly, .staleReplica, .tooFewReplicas, .outOfMemory, .failingDisk, .slowScript,
            .noPermission,
        ].contains(self)
    }

    /// Returns nil for any other text.
    ///
    /// - Parameter error: with or without the minus sign of RESP.
    public init?(_ error: String) {
        let text = error.utf8.dropFirst(error.utf8.first == UInt8(ascii: "-") ? 1 : 0)
        let kind = Self.allCases.first { kind in
            let words = kind.rawValue.utf8
            return text.starts(with: words) && text.dropFirst(words.count).first.map(" :".utf8.contains) != false
        }
        guard let kind else { return nil }
        self = kind
    }
}

extension Bytes {
    /// The kind of the error reply with which the bytes begin.
    public var errorKind: ErrorKind? { !isEmpty && isError ? ErrorKind(headLine.text) : nil }
}
