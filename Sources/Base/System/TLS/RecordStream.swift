// Moves encrypted records between OpenSSL and a socket.
//
// OpenSSL's own socket layer makes a system call for each record, and does not tell when a read has emptied the socket.

internal import ApusProtocol
internal import CApusOpenSSL
internal import Glibc

/// Reads and writes a socket for OpenSSL, and buffers the output while the socket is full.
///
/// Memory: must live longer than the result of `makeBIO`. Thread: guarded by the lock of its `TLSConnection`.
package final class RecordStream {
    private var file: Int32 = -1
    private var unsent: ReplyBuffer?
    /// Whether records wait for `flush`, so that several are sent with one system call.
    private var gathers = false
    /// The bytes left in the read budget of the current operation. The last read may exceed the budget. Each call of
    /// `begin` starts an operation.
    private var allowance = 0
    /// Whether the last successful read of this operation was short, which means that it emptied the socket.
    private(set) var isDrained = false
    /// Whether this operation stopped reading because it used up `allowance`, so that other connections get their turn.
    private(set) var wasInterrupted = false
    private(set) var isBroken = false

    /// The limit of buffered output. It stops a peer that provokes alerts and never reads them.
    private static let mostUnsentBytes = 1 << 20
    package static let bytesPerOperation = 128 << 10

    var hasUnsentBytes: Bool { unsent != nil }
    var bufferByteCount: Int { unsent?.allocatedByteCount ?? 0 }

    /// Prepares a read, a write, a step of the handshake, or the shutdown.
    func begin(on file: Int32, gathers: Bool = false) {
        (self.file, self.gathers) = (file, gathers)
        (allowance, isDrained, wasInterrupted) = (Self.bytesPerOperation, false, false)
    }

    /// Sends the records that wait. Returns whether none is left.
    func flush() -> Bool {
        guard let unsent else { return true }
        unsent.didSend(send(unsent.unsent))
        if unsent.isEmpty { self.unsent = nil }
        return unsent.isEmpty
    }

    /// Returns the number of bytes that were sent: 0 if the socket is full or has failed.
    private func send(_ bytes: Bytes) -> Int {
        while true {
            let count = unsafe Glibc.send(file, bytes.base, bytes.count, Int32(MSG_NOSIGNAL))
            if count >= 0 { return count }
            if errno == EINTR { continue }
            if errno != EAGAIN { isBroken = true }
            return 0
        }
    }

    private func write(_ bytes: Bytes) -> Bool {
        let sentCount = gathers || unsent != nil ? 0 : send(bytes)
        guard sentCount < bytes.count else { return true }
        let buffer = unsent ?? ReplyBuffer(capacity: max(256, bytes.count * (gathers ? 4 : 1)))
        buffer.append(bytes[sentCount..<bytes.count])
        unsent = buffer
        return buffer.unsent.count <= Self.mostUnsentBytes
    }

    /// Returns the number of bytes read; 0 if the connection has ended or failed; nil if OpenSSL must try again later.
    private func read(into room: UnsafeMutableRawPointer, capacity: Int) -> Int? {
        wasInterrupted = allowance <= 0
        while !wasInterrupted {
            let count = unsafe recv(file, room, capacity, 0)
            if count < 0, errno == EINTR { continue }
            guard count >= 0 else { return errno == EAGAIN ? nil : 0 }
            isDrained = count < capacity
            allowance -= count
            return count
        }
        return nil
    }

    // MARK: OpenSSL's callbacks

    /// Returns the object through which OpenSSL uses this stream. The caller owns it.
    func makeBIO() -> OpaquePointer? {
        guard let method = unsafe Self.method, let bio = unsafe BIO_new(method) else { return nil }
        unsafe BIO_set_data(bio, Unmanaged.passUnretained(self).toOpaque())
        return unsafe bio
    }

    private static func of(_ bio: OpaquePointer?) -> RecordStream {
        unsafe Unmanaged<RecordStream>.fromOpaque(BIO_get_data(bio)).takeUnretainedValue()
    }

    nonisolated(unsafe) private static let method = unsafe makeMethod()

    private static func makeMethod() -> OpaquePointer? {
        guard let method = unsafe BIO_meth_new(BIO_TYPE_SOURCE_SINK, "records") else { return nil }
        unsafe BIO_meth_set_write(method) { bio, base, count in
            guard let base = unsafe base else { return 0 }
            return unsafe RecordStream.of(bio).write(Bytes(base: UnsafeRawPointer(base), count: Int(count)))
                ? count : -1
        }
        unsafe BIO_meth_set_read(method) { bio, room, capacity in
            guard let room = unsafe room else { return 0 }
            unsafe BIO_clear_flags(bio, BIO_FLAGS_READ | BIO_FLAGS_SHOULD_RETRY)
            let count = unsafe RecordStream.of(bio).read(into: room, capacity: Int(capacity))
            if count == nil { unsafe BIO_set_flags(bio, BIO_FLAGS_READ | BIO_FLAGS_SHOULD_RETRY) }
            return Int32(count ?? -1)
        }
        // BIO_CTRL_EOF can always return 1, because OpenSSL only asks after a read has returned 0.
        unsafe BIO_meth_set_ctrl(method) { _, request, _, _ in
            request == BIO_CTRL_FLUSH || request == BIO_CTRL_EOF ? 1 : 0
        }
        return unsafe method
    }
}
