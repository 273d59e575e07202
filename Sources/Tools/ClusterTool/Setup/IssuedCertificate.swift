// Issues and renews the certificates of a cluster, with the extensions that strict clients demand.

internal import ApusAdmin
internal import ApusCluster
internal import ApusProtocol
internal import CApusOpenSSL
internal import Glibc

/// Memory: owns a certificate and its key. Thread: one.
@safe
final class IssuedCertificate {
    struct Failure: Error, CustomStringConvertible { let description = "OpenSSL cannot make a certificate." }

    private var certificate: OpaquePointer? = nil
    private var key: OpaquePointer? = nil

    /// Reads the first certificate of a file, and with `keyFile` also its private key.
    init(file: String, keyFile: String? = nil) throws(AdminError) {
        unsafe certificate = Self.read(file) { unsafe PEM_read_bio_X509($0, nil, nil, nil) }
        guard unsafe certificate != nil else {
            throw AdminError("Cannot read a certificate from \(file). Name the folder of `apus init --tls`.")
        }
        guard let keyFile else { return }
        unsafe key = Self.read(keyFile) { unsafe PEM_read_bio_PrivateKey($0, nil, nil, nil) }
        guard unsafe key != nil, unsafe X509_check_private_key(certificate, key) == 1 else {
            throw AdminError("Cannot read the key of \(file) from \(keyFile). Name its file with --ca-key.")
        }
    }

    /// Makes an authority that signs itself.
    convenience init(authority name: String, days: Int) throws(Failure) {
        try self.init(
            name,
            days: days,
            by: nil,
            ["basicConstraints": "critical,CA:TRUE", "keyUsage": "critical,keyCertSign,cRLSign"]
        )
    }

    /// Makes the certificate of a node, which is a server and a client of the others.
    ///
    /// - Parameters:
    ///   - hosts: host names and IP addresses, without commas.
    ///   - former: gives its subject and its public key. Without it, the certificate gets a new key.
    convenience init(
        hosts: Set<String>,
        days: Int,
        by authority: IssuedCertificate,
        renewing former: IssuedCertificate? = nil
    ) throws(Failure) {
        let names = hosts.sorted().map { (IPAddress.canonical($0) == nil ? "DNS:" : "IP:") + $0 }
        try self.init(
            "Apus node",
            days: days,
            by: authority,
            renewing: former,
            [
                "basicConstraints": "critical,CA:FALSE", "keyUsage": "critical,digitalSignature",
                "authorityKeyIdentifier": "keyid",
                "extendedKeyUsage": "serverAuth,clientAuth", "subjectAltName": names.joined(separator: ","),
            ]
        )
    }

    private init(
        _ name: String,
        days: Int,
        by authority: IssuedCertificate?,
        renewing former: IssuedCertificate? = nil,
        _ extensions: KeyValuePairs<String, String>
    ) throws(Failure) {
        let (generator, issuer) = (unsafe EVP_PKEY_CTX_new_from_name(nil, "EC", nil), authority ?? self)
        defer { unsafe EVP_PKEY_CTX_free(generator) }
        unsafe certificate = X509_new()
        if let former {
            unsafe key = X509_get_pubkey(former.certificate)
        } else if unsafe EVP_PKEY_keygen_init(generator) == 1,
            unsafe EVP_PKEY_CTX_set_group_name(generator, "P-256") == 1
        {
            unsafe EVP_PKEY_generate(generator, &key)
        }
        // It is valid since yesterday, because the clock of a client may be behind.
        guard unsafe certificate != nil, unsafe key != nil,
            unsafe X509_set_version(certificate, 2) == 1, unsafe X509_set_pubkey(certificate, key) == 1,
            unsafe ASN1_INTEGER_set_uint64(X509_get_serialNumber(certificate), .random(in: 1 ... .max)) == 1,
            unsafe X509_gmtime_adj(X509_getm_notBefore(certificate), -86400) != nil,
            unsafe X509_gmtime_adj(X509_getm_notAfter(certificate), 86400 * days) != nil,
            unsafe X509_NAME_add_entry_by_txt(X509_get_subject_name(certificate), "CN", MBSTRING_FLAG, name, -1, -1, 0)
                == 1,
            unsafe former == nil || X509_set_subject_name(certificate, X509_get_subject_name(former?.certificate)) == 1,
            unsafe X509_set_issuer_name(certificate, X509_get_subject_name(issuer.certificate)) == 1
        else { throw Failure() }
        var context = unsafe X509V3_CTX()
        unsafe X509V3_set_ctx(&context, issuer.certificate, certificate, nil, nil, 0)
        for (field, value) in [("subjectKeyIdentifier", "hash")] + extensions.map({ ($0.key, $0.value) }) {
            let made = unsafe X509V3_EXT_nconf(nil, &context, field, value)
            defer { unsafe X509_EXTENSION_free(made) }
            guard unsafe made != nil, unsafe X509_add_ext(certificate, made, -1) == 1 else { throw Failure() }
        }
        guard unsafe X509_sign(certificate, issuer.key, EVP_sha256()) > 0 else { throw Failure() }
    }

    deinit {
        unsafe X509_free(certificate)
        unsafe EVP_PKEY_free(key)
    }

    /// The whole days until its end.
    var remainingDays: Int {
        var (days, seconds): (Int32, Int32) = (0, 0)
        return unsafe ASN1_TIME_diff(&days, &seconds, nil, X509_get0_notAfter(certificate)) == 1 ? Int(days) : 0
    }

    /// The alternative names; nil if one is neither a host name nor an address, so that a renewal would lose it.
    var hosts: Set<String>? {
        guard let names = unsafe OpaquePointer(X509_get_ext_d2i(certificate, NID_subject_alt_name, nil, nil)) else {
            return []
        }
        defer { unsafe GENERAL_NAMES_free(names) }
        var hosts: Set<String> = []
        for index in unsafe 0..<OPENSSL_sk_num(names) {
            var kind: Int32 = 0
            let value = unsafe GENERAL_NAME_get0_value(
                OPENSSL_sk_value(names, index)?.assumingMemoryBound(to: GENERAL_NAME.self),
                &kind
            )
            guard kind == GEN_DNS || kind == GEN_IPADD,
                let text = unsafe value?.assumingMemoryBound(to: ASN1_STRING.self)
            else { return nil }
            let bytes = unsafe Array(
                UnsafeBufferPointer(start: ASN1_STRING_get0_data(text), count: Int(ASN1_STRING_length(text)))
            )
            guard let host = kind == GEN_DNS ? bytes.text.lowercased() : Self.address(bytes), !host.contains(",") else {
                return nil
            }
            hosts.insert(host)
        }
        return hosts
    }

    func isSigned(by authority: IssuedCertificate) -> Bool { unsafe X509_verify(certificate, authority.key) == 1 }

    /// In the format PEM.
    func text(ofKey: Bool = false) throws(Failure) -> String {
        let output = unsafe BIO_new(BIO_s_mem())
        defer { unsafe BIO_free(output) }
        let result =
            unsafe ofKey
            ? PEM_write_bio_PrivateKey(output, key, nil, nil, 0, nil, nil) : PEM_write_bio_X509(output, certificate)
        var bytes = [UInt8](repeating: 0, count: unsafe BIO_ctrl_pending(output))
        guard result == 1, unsafe BIO_read(output, &bytes, Int32(clamping: bytes.count)) == bytes.count else {
            throw Failure()
        }
        return String(decoding: bytes.dropLast(), as: UTF8.self)
    }

    private static func read(_ path: String, _ decode: (OpaquePointer) -> OpaquePointer?) -> OpaquePointer? {
        guard let file = unsafe BIO_new_file(path, "r") else { return nil }
        defer { unsafe BIO_free(file) }
        return unsafe decode(file)
    }

    private static func address(_ bytes: [UInt8]) -> String? {
        guard bytes.count == 16 else { return IPAddress.canonical(bytes.map { "\($0)" }.joined(separator: ".")) }
        let groups = (0..<8).map { String(Int(bytes[2 * $0]) << 8 | Int(bytes[2 * $0 + 1]), radix: 16) }
        return IPAddress.canonical(groups.joined(separator: ":"))
    }
}
