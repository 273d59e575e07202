// The protocol of `cluster-secret` on one link. Both ends prove that they know a secret, and then sign all they send.
//
//     opener    "APUSKEY1", 32 random bytes
//     acceptor  "APUSKEY1", 32 random bytes
//     opener    4 proofs, one for each of its secrets
//     acceptor  4 proofs, one for each of these secrets that it has, too
//     both      records: the length in 4 bytes, at most 64 KiB of packets, and a code of 16 bytes
//
// A proof is the HMAC of a label and both greetings, with the secret as its key. Unused proofs are random. The same
// HMAC with another label gives the key of each direction. The code of a record covers its number on the link. So a
// recording is of no use on another link, or at another place of the same one. Nothing is encrypted.

internal import ApusProtocol
internal import ApusSystem

/// Thread: one at a time. A link of the gateway takes its session to a worker.
final class SecretSession: @unchecked Sendable {
    enum Role { case opener, acceptor }

    /// The other end has no common secret, or its bytes were changed. The link must be closed.
    struct Refusal: Error {}

    /// The number of secrets that one end can offer.
    static let secretLimit = 4
    /// No packet of the bus begins like this.
    static let signature = Array("APUSKEY1".utf8)

    private enum Label: UInt8 { case openerProof, acceptorProof, openerKey, acceptorKey }

    private static let greetingLength = signature.count + 32
    private static let proofLength = MessageAuthenticator.codeLength
    private static let longestRecord = 64 << 10
    private static let codeLength = 16

    private let role: Role
    private let secrets: [[UInt8]]
    /// The first bytes of this end. The opener sends them when it is connected.
    let greeting = signature + randomBytes(32)
    /// The greeting of the opener, then that of the acceptor. Empty until both are known.
    private var greetings: [UInt8] = []
    private var signers: (sending: RecordSigner, receiving: RecordSigner)?
    private var unread: [UInt8] = []
    /// The secrets that the other end has proved.
    private(set) var provenSecrets: [[UInt8]] = []

    init(_ role: Role, secrets: [[UInt8]]) {
        (self.role, self.secrets) = (role, Array(secrets.prefix(Self.secretLimit)))
    }

    var isEstablished: Bool { signers != nil }
    var hasGreetings: Bool { !greetings.isEmpty }

    /// Takes bytes of the link.
    ///
    /// - Returns: the bytes to send back, and the bytes of packets that the other end has signed.
    func receive(_ bytes: ArraySlice<UInt8>) throws(Refusal) -> (answer: [UInt8], packets: [UInt8]) {
        unread += bytes
        var rest = unread[...]
        defer { unread = Array(rest) }
        var answer: [UInt8] = []
        if greetings.isEmpty {
            guard Self.signature.starts(with: rest.prefix(Self.signature.count)) else { throw Refusal() }
            guard let other = rest.take(Self.greetingLength) else { return ([], []) }
            greetings = role == .opener ? greeting + other : other + greeting
            answer = role == .opener ? try proofs(.openerProof, for: secrets) : greeting
        }
        if !isEstablished {
            guard let proofs = rest.take(Self.secretLimit * Self.proofLength) else { return (answer, []) }
            answer += try establish(with: proofs)
        }
        var packets: [UInt8] = []
        let count = try Array(rest).withBytes { records throws(Refusal) in try verify(records) { packets.append($0) } }
        rest = rest.dropFirst(count)
        return (answer, packets)
    }

    /// Returns the records for `packets`. The session must be established.
    func sign(_ packets: [UInt8]) throws(Refusal) -> [UInt8] {
        var records: [UInt8] = []
        records.reserveCapacity(packets.count + 4 + Self.codeLength)
        try packets.withBytes { packets throws(Refusal) in try sign(packets) { records.append($0) } }
        return records
    }

    // MARK: Proofs

    private func code(_ label: Label, with secret: [UInt8]) throws(Refusal) -> [UInt8] {
        let code = greetings.withBytes { MessageAuthenticator(key: secret)?.code(of: [label.rawValue], $0) }
        guard let code else { throw Refusal() }
        return code
    }

    private func proofs(_ label: Label, for secrets: [[UInt8]]) throws(Refusal) -> [UInt8] {
        var proofs: [UInt8] = []
        for secret in secrets { proofs += try code(label, with: secret) }
        return proofs + randomBytes((Self.secretLimit - secrets.count) * Self.proofLength)
    }

    /// Checks the proofs of the other end, and returns the answer. Both ends sign with the first common secret in the
    /// order of the opener.
    private func establish(with others: ArraySlice<UInt8>) throws(Refusal) -> [UInt8] {
        var expected: [[UInt8]] = []
        for secret in secrets {
            expected.append(try code(role == .opener ? .acceptorProof : .openerProof, with: secret))
        }
        var others = others
        while let proof = others.take(Self.proofLength) {
            let position = expected.firstIndex { MessageAuthenticator.areEqual($0, Array(proof)) }
            if let position { provenSecrets.append(secrets[position]) }
        }
        guard let secret = provenSecrets.first, let opener = RecordSigner(key: try code(.openerKey, with: secret)),
            let acceptor = RecordSigner(key: try code(.acceptorKey, with: secret))
        else { throw Refusal() }
        signers = role == .opener ? (opener, acceptor) : (acceptor, opener)
        return role == .opener ? [] : try proofs(.acceptorProof, for: provenSecrets)
    }

    // MARK: Records

    /// Passes the records for `bytes` to `write`, piece by piece. The session must be established.
    func sign(_ bytes: Bytes, _ write: (Bytes) -> Void) throws(Refusal) {
        for start in stride(from: 0, to: bytes.count, by: Self.longestRecord) {
            let part = bytes[start..<min(bytes.count, start + Self.longestRecord)]
            let isSigned = signers?.sending.withNextCode(for: part) { code in
                withBigEndian(UInt64(part.count)) { write($0[4..<8]) }
                write(part)
                write(code[0..<Self.codeLength])
                return true
            }
            guard isSigned == true else { throw Refusal() }
        }
    }

    /// Passes the content of each complete record to `accept`, and returns the number of bytes that these records have.
    func verify(_ records: Bytes, _ accept: (Bytes) -> Void) throws(Refusal) -> Int {
        var offset = 0
        while records.count - offset >= 4 {
            let length = Int(records.word32(at: offset).byteSwapped)
            guard (1...Self.longestRecord).contains(length) else { throw Refusal() }
            let end = offset + 4 + length
            guard end + Self.codeLength <= records.count else { break }
            let content = records[offset + 4..<end]
            let isIntact = signers?.receiving.withNextCode(for: content) { code in
                MessageAuthenticator.areEqual(code[0..<Self.codeLength], records[end..<end + Self.codeLength])
            }
            guard isIntact == true else { throw Refusal() }
            accept(content)
            offset = end + Self.codeLength
        }
        return offset
    }

}

/// Numbers the records of one direction.
private struct RecordSigner {
    private let authenticator: MessageAuthenticator
    private var count: UInt64 = 0

    init?(key: [UInt8]) {
        guard let authenticator = MessageAuthenticator(key: key) else { return nil }
        self.authenticator = authenticator
    }

    /// Returns the result of `use`; false if there is no code.
    mutating func withNextCode(for record: Bytes, _ use: (Bytes) -> Bool) -> Bool {
        count += 1
        return withBigEndian(count) { authenticator.withCode(of: $0, record, use) }
    }
}

private func withBigEndian<Result>(_ number: UInt64, _ body: (Bytes) -> Result) -> Result {
    unsafe withUnsafePointer(to: number.bigEndian) { body(unsafe Bytes(base: $0, count: 8)) }
}

private func randomBytes(_ count: Int) -> [UInt8] {
    Array((0..<(count + 7) / 8).flatMap { _ in withBigEndian(.random(in: 0 ... .max), \.array) }.prefix(count))
}

extension ArraySlice<UInt8> {
    /// Removes and returns the first `length` bytes; nil if there are fewer.
    fileprivate mutating func take(_ length: Int) -> ArraySlice<UInt8>? {
        guard count >= length else { return nil }
        defer { self = dropFirst(length) }
        return prefix(length)
    }
}
