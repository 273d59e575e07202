// Asks a node for a snapshot as a replica does, and passes on the bytes of the RDB file.
//
//     +FULLRESYNC <id> <offset>           only after PSYNC
//     $<size>       the file              or
//     $EOF:<mark>   the file  <mark>      with a mark of 40 bytes
//
// Empty lines may come before each of the first lines. After PSYNC, the changes follow the file.

internal import ApusProtocol

struct SnapshotStream {
    /// An import takes all its snapshots with PSYNC, so that its user needs no right for SYNC.
    enum Purpose { case backup, comparison, following }

    let connection: Connection
    private var pending: [UInt8] = []
    /// The replication offset at which the snapshot was taken; 0 for a backup.
    private(set) var offset = 0

    private static let markByteCount = 40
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
        if purpose == .following, let refusal, refusal.hasPrefix("NOPERM") {
            throw AdminError("\(connection.address) refuses REPLCONF: \(refusal)", cause: .access)
        }
        try connection.post(purpose == .backup ? ["SYNC"] : ["PSYNC", "?", -1])
        guard purpose != .backup else { return }
        let words = try readLine().split(separator: " ")
        guard words.count == 3, words[0] == "+FULLRESYNC", let offset = Int(words[2]), (0...1 << 60).contains(offset)
        else { throw malformed }
        self.offset = offset
    }

    /// Passes the file to `consume` in pieces, and returns the bytes that have arrived after it.
    mutating func read(_ consume: (ArraySlice<UInt8>) throws -> Void) throws -> [UInt8] {
        let line = try readLine()
        if line.hasPrefix("$EOF:"), line.utf8.count == 5 + Self.markByteCount {
            return try read(until: Array(line.utf8.suffix(Self.markByteCount)), consume)
        }
        guard line.hasPrefix("$"), var left = Int(line.dropFirst()), left >= 0 else { throw malformed }
        while left > pending.count {
            try consume(pending[...])
            left -= pending.count
            pending = Array(try receive())
        }
        try consume(pending[..<left])
        return Array(pending[left...])
    }

    /// The node sends nothing after the mark until it gets an acknowledgement.
    private mutating func read(until mark: [UInt8], _ consume: (ArraySlice<UInt8>) throws -> Void) throws -> [UInt8] {
        while !pending.suffix(mark.count).elementsEqual(mark) {
            try consume(pending.dropLast(mark.count))
            pending = pending.suffix(mark.count) + (try receive())
        }
        try consume(pending.dropLast(mark.count))
        return []
    }

    private mutating func readLine() throws -> String {
        while true {
            pending = Array(pending.drop { $0 == UInt8(ascii: "\n") })
            if let end = pending.firstIndex(of: UInt8(ascii: "\n")) {
                let line = String(decoding: pending[..<end].dropLast(), as: UTF8.self)
                pending.removeFirst(end + 1)
                guard line.hasPrefix("-") else { return line }
                throw AdminError("\(connection.address) refuses to send a snapshot: \(line.dropFirst())")
            }
            guard pending.count < 1024 else { throw malformed }
            pending += try receive()
        }
    }

    private func receive() throws -> ArraySlice<UInt8> {
        for _ in 0..<Self.patienceSeconds {
            if let piece = try connection.receive(within: 1000) { return piece }
        }
        throw AdminError("\(connection.address) has stopped sending its snapshot.", cause: .connection)
    }

    private var malformed: AdminError {
        AdminError("\(connection.address) does not answer as a primary answers a replica.")
    }
}
