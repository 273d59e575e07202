// Closes connections without a reset. The kernel answers input on a closed socket with one, and drops the unsent replies.

internal import ApusSystem
internal import Glibc

/// Memory: owns the descriptors. Thread: the worker's.
struct LingeringSockets {
    private var files: [Int32] = []

    var isEmpty: Bool { files.isEmpty }

    /// Lets the peer read to the end of the stream.
    mutating func add(_ transport: Transport) {
        transport.endSending()
        files.append(transport.file)
    }

    /// Drops the input, and closes the sockets whose peers have left, or have all output and send no more.
    mutating func tend() {
        var room = [UInt8](repeating: 0, count: 64 << 10)
        files.removeAll { file in
            let count = unsafe recv(file, &room, room.count, 0)
            let isOver = count == 0 || count < 0 && (errno != EAGAIN || Socket.unacknowledgedByteCount(of: file) == 0)
            if isOver { close(file) }
            // A sender that is blocked may not read.
            for _ in 0..<64 where count > 0 { _ = unsafe recv(file, &room, room.count, 0) }
            return isOver
        }
    }

    mutating func closeAll() { for file in exchange(&files, with: []) { close(file) } }
}
