// The fields of an X.509 certificate that INFO and the authentication of clients need.

internal import ApusProtocol
internal import CApusOpenSSL
internal import Glibc

package struct Certificate: Sendable {
    /// Hexadecimal digits in upper case.
    package let serial: String
    /// The end of the validity, in Unix seconds.
    package let expiry: Int
    package let commonName: [UInt8]?
    /// The URIs among the alternative names of the subject.
    package let uris: [[UInt8]]

    /// Copies the fields from an OpenSSL `X509`. Returns nil if `handle` is nil.
    init?(_ handle: OpaquePointer?) {
        guard let handle = unsafe handle else { return nil }
        serial = unsafe Self.bytes(X509_get0_serialNumber(handle)).hexText.uppercased()
        var time = unsafe tm()
        expiry = unsafe ASN1_TIME_to_tm(X509_get0_notAfter(handle), &time) == 1 ? timegm(&time) : 0
        commonName = unsafe Self.commonName(of: handle)
        uris = unsafe Self.uris(of: handle)
        ERR_clear_error()
    }

    /// Returns the certificates of a PEM file; none if it cannot be read.
    package static func all(in path: String) -> [Certificate] {
        defer { ERR_clear_error() }
        guard let file = unsafe BIO_new_file(path, "r") else { return [] }
        defer { unsafe BIO_free(file) }
        var found: [Certificate] = []
        while let handle = unsafe PEM_read_bio_X509(file, nil, nil, nil) {
            if let certificate = unsafe Certificate(handle) { found.append(certificate) }
            unsafe X509_free(handle)
        }
        return found
    }

    private static func commonName(of handle: OpaquePointer) -> [UInt8]? {
        let subject = unsafe X509_get_subject_name(handle)
        let index = unsafe X509_NAME_get_index_by_NID(subject, NID_commonName, -1)
        guard index >= 0 else { return nil }
        return unsafe bytes(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, index)))
    }

    private static func uris(of handle: OpaquePointer) -> [[UInt8]] {
        guard let names = unsafe OpaquePointer(X509_get_ext_d2i(handle, NID_subject_alt_name, nil, nil)) else {
            return []
        }
        defer { unsafe GENERAL_NAMES_free(names) }
        let count = unsafe OPENSSL_sk_num(names)
        return (0..<count).compactMap { index in
            guard let uri = unsafe apus_uri_at(names, index) else { return nil }
            return unsafe bytes(uri)
        }
    }

    /// Returns all bytes of `text`, including zero bytes, so that "admin\0x" is never mistaken for "admin".
    private static func bytes(_ text: UnsafePointer<ASN1_STRING>) -> [UInt8] {
        unsafe Array(UnsafeBufferPointer(start: ASN1_STRING_get0_data(text), count: Int(ASN1_STRING_length(text))))
    }
}
