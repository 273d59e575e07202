// Finds out why a port has not answered the first command: it has another purpose, or TLS has failed.
//
// The probes go to the same address as the failed connection, and contain no password.

internal import ApusProtocol
internal import ApusSystem
internal import Glibc

struct PortDiagnosis {
    private enum Answer: Equatable { case bytes([UInt8]), closed, silence }

    let address: NodeAddress
    let ip: String
    let access: Access
    /// The connection that has failed.
    let transport: Transport

    private static let webRequest = Array("HEAD / HTTP/1.0\r\n\r\n".utf8)
    /// A TLS record with an empty ClientHello, which a TLS server answers with an alert.
    private static let emptyHello: [UInt8] = [0x16, 3, 1, 0, 4, 1, 0, 0, 0]
    private static let alertRecord: UInt8 = 0x15

    /// Returns the cause with its remedy; nil if it is not known.
    func cause(hasTimedOut: Bool) -> String? {
        if let cause = certificateCause { return cause }
        let speaksAlike = !transport.isEncrypted || transport.isPeerCertified
        guard !(speaksAlike && hasTimedOut) else { return nil }
        let connector = speaksAlike ? access.connector : .plain
        let answer = probe(with: Self.webRequest, connector)
        if case .bytes(let bytes) = answer, bytes.starts(with: "HTTP/".utf8) {
            return "\(address) is an HTTP port, such as that of the console. Name the port for clients."
        }
        if case .bytes(let bytes) = answer, bytes.first == UInt8(ascii: "-") {
            return speaksAlike ? nil : "\(address) does not use TLS. Connect without it, or name the `tls-port`."
        }
        if !transport.isPeerCertified, case .bytes(let bytes) = probe(with: Self.emptyHello, .plain),
            bytes.first == Self.alertRecord
        {
            guard !transport.isEncrypted else { return nil }
            return
                "Does that port need TLS? \(address) answers like a TLS server. Use --tls and --cacert, or rediss://."
        }
        // The bus waits for a packet, and ends a link without a word if other bytes arrive.
        guard answer == .closed, probe(with: [], connector, milliseconds: 300) == .silence else { return nil }
        let guess = address.port > 10000 ? ", which is usually \(address.port - 10000)" : ""
        return "\(address) behaves like the port of the cluster bus. Name the port for clients\(guess)."
    }

    private var certificateCause: String? {
        if let problem = transport.certificateProblem {
            let (subject, reason) = ("The certificate of \(address)", "(certificate verify failed: \(problem.text))")
            return switch problem.kind {
            case .authority: "\(subject) is not signed by a trusted CA \(reason). Name its CA with --cacert."
            case .name: "\(subject) is not for the host name \(access.serverName ?? address.host) \(reason)."
            case .time: "\(subject) is not valid at this time \(reason). Renew it, or check the clock."
            case .other: "\(subject) is invalid \(reason)."
            }
        }
        // The server refuses a client with an alert, which OpenSSL names at the end of its message.
        guard transport.isPeerCertified, let failure = transport.encryptionFailure,
            let alert = failure.pieces(around: " alert ").dropFirst().last
        else { return nil }
        if alert == "certificate required" || alert == "handshake failure" {
            return "\(address) needs a client certificate (\(alert)). Name one with --cert and --key."
        }
        return "\(address) refuses the client certificate (\(alert)). It must be valid, and signed by the CA in "
            + "the node's `tls-ca-cert-file`."
    }

    /// Sends `bytes` on a new connection, and returns the first reaction; nil if there is no connection.
    private func probe(with bytes: [UInt8], _ connector: Connector, milliseconds: Int32 = 1000) -> Answer? {
        guard let link = try? connector.connect(host: ip, port: address.port, within: 1000) else { return nil }
        defer { link.close() }
        try? link.expect(access.serverName ?? address.host, isChecked: false)
        var (unsent, buffer) = (bytes, [UInt8](repeating: 0, count: 64))
        // A TLS handshake takes some rounds. The limit ends one that never completes.
        for _ in 0..<100 {
            let count = link.receive(into: &buffer)
            if count > 0 { return .bytes(Array(buffer[..<count])) }
            guard count < 0, errno == EAGAIN || errno == EINTR else { return .closed }
            if !unsent.isEmpty { unsent.removeFirst(max(0, unsent.withBytes { link.send($0) })) }
            guard (try? Socket.wait(for: POLLIN, of: link.file, milliseconds: milliseconds)) != nil else { break }
        }
        return .silence
    }
}
