// Asks a node for a snapshot as a replica does, and passes on the bytes of the RDB file.

internal import ApusLink
internal import ApusProtocol

struct SnapshotStream {
    /// An import takes all its snapshots with PSYNC, so that its user needs no right for SYNC.
    enum Purpose { case backup, comparison, following }

    let connection: Connection
    /// The replication offset at which the snapshot was taken; 0 for a backup.
    private(set) var offset = 0

    /// A node is silent while it waits for more replicas, or for another save.
    private static let patienceSeconds = 120

    /// - Parameter connection: a connection that serves nothing else from now on.
    init(_ connection: Connection, for purpose: Purpose) throws {
        self.connection = connection
        // Valkey sends expiring hash fields only to a replica that names a version which has them.
        var options: [Request] = [["REPLCONF", "capa", "eof", "capa", "psync2"], ["REPLCONF", "version", "9.0.0"]]
        if purpose != .following { options.append(["REPLCONF", "rdb-only", 1]) }
        let refusal = try connection.pipeline(options)[0].error
        // Other errors come from a server that is too old for an option.
        if purpose == .following, let refusal, ErrorKind(refusal) == .noPermission {
            throw AdminError("\(connection.address) refuses REPLCONF: \(refusal)", cause: .access)
        }
        connection.timeoutMilliseconds = Self.patienceSeconds * 1000
        offset = try asReplica { link in
            try link.post(purpose == .backup ? ["SYNC"] : ["PSYNC", "?", -1])
            guard purpose != .backup else { return 0 }
            let line = try link.line()
            guard case .full(_, let offset) = Resynchronization(line) else { throw LinkError.unexpected(line) }
            return Int(offset)
        }
    }

    /// Passes the file to `consume` in pieces.
    func read(_ consume: (ArraySlice<UInt8>) throws -> Void) throws {
        try asReplica { link in
            let download = try SnapshotDownload(on: link)
            while let piece = try download.nextPiece() { try consume(piece.array[...]) }
        }
    }

    /// Returns the next change after the file; nil if it has not arrived yet.
    func nextChange() throws -> Request? {
        try asReplica { try $0.link.takeReply() }.map { Request(words: $0.elements.map { $0.bytes ?? [] }) }
    }

    func acknowledge(_ offset: Int) throws { try connection.withLink { try $0.post(["REPLCONF", "ACK", offset]) } }

    /// Returns when bytes have arrived, or after 100 ms.
    func waitForChanges() throws {
        try connection.withLink { link in
            do { try link.receive(within: 100) } catch LinkError.timeout { return }
        }
    }

    private func asReplica<Value>(_ body: (BlockingLink) throws -> Value) throws -> Value {
        let address = connection.address
        return try connection.withLink { link in
            do {
                return try body(link)
            } catch LinkError.timeout {
                throw AdminError("\(address) has stopped sending its snapshot.", cause: .connection)
            } catch LinkError.unexpected(let line) where line.hasPrefix("-") {
                throw AdminError("\(address) refuses to send a snapshot: \(line.dropFirst())")
            } catch LinkError.unexpected, LinkError.malformed {
                throw AdminError("\(address) does not answer as a primary answers a replica.")
            }
        }
    }
}
