// The encryption of one connection. Reads and writes behave like those of a non-blocking socket.

package import ApusConfiguration
internal import ApusProtocol
internal import CApusOpenSSL
internal import Glibc
internal import Synchronization

/// Memory: owns OpenSSL's state, but no descriptor. Thread: any. A lock guards the state, because the thread of a
/// snapshot writes while another thread reads. No operation waits for the network.
@safe
package final class TLSConnection: @unchecked Sendable {
    package enum Role {
        case client
        case server(TLSSettings.Authentication)
    }

    private let handle: OpaquePointer
    private let stream = RecordStream()
    private let lock = Mutex(())
    private var isEstablished = false
    private var failure: TLSError?
    /// Whether the last byte that was encrypted has not been reported as sent. `encrypt` explains why.
    private var owesByte = false
    /// Whether the last read or step of the handshake stopped at the read limit of `RecordStream`. The caller must read
    /// again, because the edge-triggered poller will not report the remaining input. Thread: the one that reads.
    package private(set) var hasMoreInput = false

    /// The memory of an idle connection, measured with OpenSSL 3.0. It includes a buffer for each direction.
    package static let ownByteCount = 64 << 10

    private static let recordByteCount = 16 << 10
    /// The most bytes that are encrypted for one system call.
    private static let batchByteCount = 4 * recordByteCount

    package init(_ context: TLSContext, as role: Role) throws(TLSError) {
        guard let handle = unsafe SSL_new(context.handle) else { throw TLSError("Failed to create a TLS connection") }
        unsafe self.handle = handle
        guard let bio = unsafe stream.makeBIO() else { throw TLSError("Failed to create a TLS connection") }
        unsafe SSL_set_bio(handle, bio, bio)
        switch role {
        case .client:
            unsafe SSL_set_verify(handle, SSL_VERIFY_PEER, nil)
            unsafe SSL_set_connect_state(handle)
        case .server(let authentication):
            require(authentication)
            unsafe SSL_set_accept_state(handle)
        }
    }

    deinit { unsafe SSL_free(handle) }

    /// The peer's certificate, if it was verified against a trusted certificate authority.
    package var peerCertificate: Certificate? {
        lock.withLock { _ in
            guard unsafe SSL_get_verify_result(handle) == Int(X509_V_OK) else { return nil }
            return unsafe Certificate(SSL_get0_peer_certificate(handle))
        }
    }

    /// Whether the verified certificate of the peer has one of `names` as its common name, a DNS name or a URI. A name
    /// that begins with a dot stands for all host names that end with it.
    package func isPeer(among names: [String]) -> Bool {
        guard let certificate = peerCertificate else { return false }
        let flags = UInt32(X509_CHECK_FLAG_ALWAYS_CHECK_SUBJECT | X509_CHECK_FLAG_NO_WILDCARDS)
        return names.contains { name in
            certificate.uris.contains(Array(name.utf8))
                || lock.withLock { _ in
                    defer { ERR_clear_error() }
                    return unsafe X509_check_host(SSL_get0_peer_certificate(handle), name, 0, flags, nil) == 1
                }
        }
    }

    /// Why the peer's certificate was refused, in the words of OpenSSL; nil if it was not.
    var certificateProblem: CertificateProblem? {
        lock.withLock { _ in
            let code = unsafe SSL_get_verify_result(handle)
            guard code != Int(X509_V_OK) else { return nil }
            return CertificateProblem(code: code)
        }
    }

    /// Tells the server the name under which it is called (SNI). With `isChecked`, its certificate must have that name
    /// or IP address. Call this before the handshake.
    func expect(_ name: String, isChecked: Bool) throws(TLSError) {
        var isSet = true
        if name.contains(":") || name.allSatisfy({ $0.isNumber || $0 == "." }) {
            if isChecked { isSet = unsafe X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(handle), name) == 1 }
        } else {
            isSet = unsafe apus_set_server_name(handle, name) == 1 && (!isChecked || SSL_set1_host(handle, name) == 1)
        }
        guard isSet else { throw TLSError("Failed to set the server's name") }
    }

    /// The reason why the handshake, decryption or encryption has failed. A failed socket write may leave it nil.
    package var error: TLSError? { lock.withLock { _ in failure } }

    /// Whether encrypted bytes are buffered until the socket becomes writable.
    package var waitsForRoom: Bool { lock.withLock { _ in stream.hasUnsentBytes } }

    /// The memory of the encrypted bytes that wait for the socket.
    package var bufferByteCount: Int { lock.withLock { _ in stream.bufferByteCount } }

    /// Continues the handshake, and returns whether it is complete. Reads and writes also continue it.
    package func shakeHands(on file: Int32) throws(TLSError) -> Bool {
        if lock.withLock({ _ in establish(on: file) }) { return true }
        if let error { throw error }
        return false
    }

    /// Like `recv`, but returns 0 after a failure. Fewer bytes than `capacity` mean that no more have arrived, unless
    /// `hasMoreInput` is set.
    func receive(from file: Int32, into room: UnsafeMutableRawPointer, capacity: Int) -> Int {
        let count = lock.withLock { _ in
            guard establish(on: file) else { return failure == nil ? -1 : 0 }
            return unsafe decrypt(from: file, into: room, capacity: capacity)
        }
        if count < 0 { errno = hasMoreInput ? EINTR : EAGAIN }
        return count
    }

    /// Like `send`. The next call must begin with the first byte that this call did not report as sent.
    func send(_ bytes: Bytes, to file: Int32) -> Int {
        let (count, isBroken) = lock.withLock { _ in
            (establish(on: file) ? encrypt(bytes, to: file) : 0, failure != nil || stream.isBroken)
        }
        if !isBroken, count > 0 || bytes.isEmpty { return count }
        errno = isBroken ? EPIPE : EAGAIN
        return -1
    }

    /// Tries once to send a few bytes. They may be dropped, for example if the socket is full.
    func offer(_ bytes: Bytes, to file: Int32) {
        lock.withLock { _ in
            guard !owesByte, establish(on: file) else { return }
            _ = encrypt(bytes, to: file)
            owesByte = false
        }
    }

    /// Sends the TLS alert close_notify if the connection is established and has not failed. Does not wait for the
    /// peer's answer.
    func end(on file: Int32) {
        lock.withLock { _ in
            guard isEstablished, failure == nil else { return }
            guard unsafe SSL_get_shutdown(handle) & SSL_SENT_SHUTDOWN == 0 else { return }
            stream.begin(on: file)
            if unsafe SSL_shutdown(handle) < 0 { ERR_clear_error() }
        }
    }

    private func require(_ authentication: TLSSettings.Authentication) {
        let mode =
            switch authentication {
            case .no: SSL_VERIFY_NONE
            case .optional: SSL_VERIFY_PEER
            case .yes: SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT
            }
        unsafe SSL_set_verify(handle, mode, nil)
        // A peer that resumes a session sends no certificate. Sessions are therefore bound to the verification mode, so
        // that a session without a certificate cannot be resumed on the cluster bus.
        unsafe SSL_set_session_id_context(handle, [UInt8(mode)], 1)
    }

    /// Continues the handshake if it is incomplete. Returns whether data can be exchanged.
    private func establish(on file: Int32) -> Bool {
        guard failure == nil else { return false }
        guard !isEstablished else { return true }
        stream.begin(on: file, gathers: true)
        let status = unsafe SSL_do_handshake(handle)
        let hasFailed = unsafe status != 1 && SSL_get_error(handle, status) != SSL_ERROR_WANT_READ
        let isSent = stream.flush()
        if hasFailed || stream.isBroken && status != 1 { failure = TLSError("TLS handshake failed") }
        ERR_clear_error()
        hasMoreInput = stream.wasInterrupted
        // A peer may send its commands and disconnect at once. The commands can be read even if sending has failed.
        isEstablished = status == 1 && (isSent || stream.isBroken)
        return isEstablished
    }

    private func decrypt(from file: Int32, into room: UnsafeMutableRawPointer, capacity: Int) -> Int {
        stream.begin(on: file)
        defer { hasMoreInput = stream.wasInterrupted }
        var total = 0
        while total < capacity {
            let count = unsafe SSL_read(handle, room + total, Int32(clamping: capacity - total))
            guard count > 0 else {
                let reason = unsafe SSL_get_error(handle, count)
                if reason == SSL_ERROR_WANT_READ { return total > 0 ? total : -1 }
                if reason != SSL_ERROR_ZERO_RETURN { failure = TLSError("TLS read failed") }
                // The caller gets the last bytes now. `shutdown` causes another poller event, so that the caller reads
                // again and sees the end of the connection.
                if total > 0 { shutdown(file, Int32(SHUT_RD)) }
                break
            }
            total += Int(count)
            if stream.isDrained, unsafe SSL_has_pending(handle) == 0 { break }
        }
        return total
    }

    /// Encrypts and sends `bytes`. Returns the number of bytes that count as sent.
    ///
    /// Encryption cannot be undone if the socket is full. The records are buffered instead, and the last byte counts as
    /// sent only when this buffer is empty. So the caller still has something to send: it calls again when the socket
    /// is writable, and does not close the connection.
    private func encrypt(_ bytes: Bytes, to file: Int32) -> Int {
        stream.begin(on: file, gathers: bytes.count > Self.recordByteCount)
        guard stream.flush(), !bytes.isEmpty else { return 0 }
        var total = owesByte ? 1 : 0
        owesByte = false
        while total < bytes.count, !owesByte {
            let count = unsafe SSL_write(
                handle,
                bytes.base + total,
                Int32(min(bytes.count - total, Self.batchByteCount))
            )
            guard count > 0 else {
                failure = TLSError("TLS write failed")
                break
            }
            total += Int(count)
            owesByte = !stream.flush()
        }
        return owesByte ? total - 1 : total
    }
}
