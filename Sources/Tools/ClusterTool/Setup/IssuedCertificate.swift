// Issues the certificates of a new cluster, with the extensions that strict clients demand.

internal import CApusOpenSSL
internal import Glibc

/// Memory: owns a certificate and its private key. Thread: one.
@safe
final class IssuedCertificate {
    struct Failure: Error, CustomStringConvertible { let description = "OpenSSL cannot make a certificate." }

    private let certificate = unsafe X509_new()
    private var key: OpaquePointer? = nil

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
    /// - Parameter hosts: host names and IP addresses, without commas.
    convenience init(node name: String, hosts: [String], days: Int, by authority: IssuedCertificate) throws(Failure) {
        let names = hosts.map { host in
            (host.contains(":") || host.allSatisfy { $0.isNumber || $0 == "." } ? "IP:" : "DNS:") + host
        }
        try self.init(
            name,
            days: days,
            by: authority,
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
        _ extensions: KeyValuePairs<String, String>
    ) throws(Failure) {
        let (generator, issuer) = (unsafe EVP_PKEY_CTX_new_from_name(nil, "EC", nil), authority ?? self)
        defer { unsafe EVP_PKEY_CTX_free(generator) }
        // It is valid since yesterday, because the clock of a client may be behind.
        guard unsafe certificate != nil, unsafe EVP_PKEY_keygen_init(generator) == 1,
            unsafe EVP_PKEY_CTX_set_group_name(generator, "P-256") == 1, unsafe EVP_PKEY_generate(generator, &key) == 1,
            unsafe X509_set_version(certificate, 2) == 1, unsafe X509_set_pubkey(certificate, key) == 1,
            unsafe ASN1_INTEGER_set_uint64(X509_get_serialNumber(certificate), .random(in: 1 ... .max)) == 1,
            unsafe X509_gmtime_adj(X509_getm_notBefore(certificate), -86400) != nil,
            unsafe X509_gmtime_adj(X509_getm_notAfter(certificate), 86400 * days) != nil,
            unsafe X509_NAME_add_entry_by_txt(X509_get_subject_name(certificate), "CN", MBSTRING_FLAG, name, -1, -1, 0)
                == 1,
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
}
