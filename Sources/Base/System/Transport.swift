// A connected socket, with or without TLS, and the `Connector` that opens outgoing connections.

internal import ApusConfiguration
package import ApusProtocol
internal import Glibc

/// Memory: the holder closes the descriptor. Thread: one that reads and one that writes at a time.
package struct Transport: Sendable {
    package let file: Int32
    package var tls: TLSConnection?

    package init(file: Int32, tls: TLSConnection? = nil) {
        self.file = file
        self.tls = tls
    }

    package var isEncrypted: Bool { tls != nil }
    /// Whether encrypted bytes are buffered until the socket becomes writable.
    package var waitsForRoom: Bool { tls?.waitsForRoom ?? false }
    package var encryptionFailure: String? { tls?.error?.description }
    package var certificateProblem: CertificateProblem? { tls?.certificateProblem }
    /// Whether the peer has shown a valid certificate.
    package var isPeerCertified: Bool { tls?.peerCertificate != nil }

    /// Whether `tls-cluster-names` lets the peer use the bus. The handshake must be complete.
    package func mayBeMember(named names: [String]) -> Bool { names.isEmpty || tls?.isPeer(among: names) != false }

    /// With TLS, tells the server the name under which it is called. With `isChecked`, its certificate must have that
    /// name. Call this before any bytes are sent.
    package func expect(_ name: String, isChecked: Bool) throws { try tls?.expect(name, isChecked: isChecked) }

    /// Like `recv`: returns 0 at the end, and −1 with `errno` if nothing was read.
    package func receive(into room: UnsafeMutableRawPointer, capacity: Int) -> Int {
        guard let tls else { return unsafe recv(file, room, capacity, 0) }
        return unsafe tls.receive(from: file, into: room, capacity: capacity)
    }

    /// Receives into the beginning of `buffer`, which must not be empty.
    package func receive(into buffer: inout [UInt8]) -> Int {
        unsafe buffer.withUnsafeMutableBytes {
            unsafe receive(into: $0.baseAddress.unsafelyUnwrapped, capacity: $0.count)
        }
    }

    /// Like `send`. The next call must begin with the first byte that this call did not report as sent.
    ///
    /// During a TLS handshake no data is sent, so the caller must also retry after each `receive`. A node that
    /// has ended sends nothing, as if its process had exited.
    package func send(_ bytes: Bytes) -> Int {
        guard !Lifecycle.hasEndedForThisThread else {
            errno = EPIPE
            return -1
        }
        guard let tls else { return unsafe Glibc.send(file, bytes.base, bytes.count, Int32(MSG_NOSIGNAL)) }
        return tls.send(bytes, to: file)
    }

    /// Tries once to send a short text. It may be dropped, for example if the socket is full.
    package func offer(_ text: String) {
        Array(text.utf8).withBytes { bytes in
            if let tls { tls.offer(bytes, to: file) } else { _ = send(bytes) }
        }
    }

    /// Sends all of `bytes`. Fails on a socket error, or if the socket stays full for `milliseconds`.
    package func sendAll(_ bytes: Bytes, milliseconds: Int32) throws(SystemError) {
        var offset = 0
        while offset < bytes.count {
            let count = send(bytes[offset..<bytes.count])
            if count > 0 {
                offset += count
            } else if errno == EAGAIN {
                try Socket.wait(for: POLLOUT, of: file, milliseconds: milliseconds)
            } else if errno != EINTR {
                throw SystemError("send")
            }
        }
    }

    /// Returns two plain transports that are connected to each other.
    package static func pair() throws(SystemError) -> (near: Transport, far: Transport) {
        let (near, far) = try Socket.pair()
        return (Transport(file: near), Transport(file: far))
    }

    /// Returns the same connection with a descriptor of its own, which is negative if none is free.
    package func duplicate() -> Transport { Transport(file: fcntl(file, F_DUPFD_CLOEXEC, 0), tls: tls) }

    /// Ends the connection for all its descriptors, but closes none. This wakes a thread that waits to send.
    package func shutDown() {
        tls?.end(on: file)
        shutdown(file, Int32(SHUT_RDWR))
    }

    /// Ends the stream to the peer. The descriptor must still be closed.
    package func endSending() {
        tls?.end(on: file)
        shutdown(file, Int32(SHUT_WR))
    }

    /// Ends the connection. Do not call this on a `duplicate`, which shares the TLS state: close only its `file`.
    package func close() {
        tls?.end(on: file)
        Glibc.close(file)
    }
}

/// Opens connections to other nodes, with the configured source address and encryption.
package struct Connector: Sendable {
    /// The local address; empty if the kernel chooses it.
    package let source: String
    package let usesMultipath: Bool
    package let tls: TLSContext?

    package init(source: String, usesMultipath: Bool, tls: TLSContext?) {
        self.source = source
        self.usesMultipath = usesMultipath
        self.tls = tls
    }

    /// Starts to connect. The descriptor becomes writable when the attempt has succeeded or failed.
    package func connect(host: String, port: Int) throws(SystemError) -> Transport {
        var encryption: TLSConnection?
        do throws(TLSError) {
            if let tls { encryption = try TLSConnection(tls, as: .client) }
        } catch {
            throw SystemError(error.description, code: ENOMEM)
        }
        let file = try Socket.connect(host: host, port: port, from: source, multipath: usesMultipath)
        Socket.sendSmallPackets(file)
        return Transport(file: file, tls: encryption)
    }
}

extension Connector {
    package static let plain = Connector(source: "", usesMultipath: false, tls: nil)

    /// Returns a connector for a tool that uses TLS. Without a certificate file, it presents no certificate.
    ///
    /// - Parameter authorityFile: nil for the authorities of the operating system.
    package init(authorityFile: String?, certificateFile: String, keyFile: String) throws {
        var settings = TLSSettings()
        if let authorityFile { settings.authorityFile = authorityFile } else { settings.clientAuthentication = .no }
        (settings.client.certificateFile, settings.client.keyFile) = (certificateFile, keyFile)
        let context = try TLSContext(settings, identity: certificateFile.isEmpty ? nil : settings.client)
        if authorityFile == nil { try context.trustSystemAuthorities() }
        self.init(source: "", usesMultipath: false, tls: context)
    }

    /// Connects, and waits for the result.
    package func connect(host: String, port: Int, within milliseconds: Int32) throws(SystemError) -> Transport {
        let transport = try connect(host: host, port: port)
        do throws(SystemError) {
            try Socket.wait(for: POLLOUT, of: transport.file, milliseconds: milliseconds)
            if case let code = Socket.pendingError(transport.file), code != 0 {
                throw SystemError("connect", code: code)
            }
        } catch {
            transport.close()
            throw error
        }
        return transport
    }
}

extension Socket {
    /// The bytes that the kernel still has to deliver; 0 if it does not tell.
    package static func unacknowledgedByteCount(of file: Int32) -> Int {
        var count: Int32 = 0
        return unsafe ioctl(file, UInt(TIOCOUTQ), &count) == 0 ? Int(count) : 0
    }
}
