// The reason why the certificate of a peer was refused.

internal import CApusOpenSSL

package struct CertificateProblem: Sendable {
    package enum Kind: Sendable { case authority, name, time, other }

    package let kind: Kind
    /// In the words of OpenSSL.
    package let text: String

    /// - Parameter code: a result of OpenSSL's verification.
    init(code: Int) {
        text = unsafe String(cString: X509_verify_cert_error_string(code))
        kind =
            switch Int32(clamping: code) {
            case X509_V_ERR_HOSTNAME_MISMATCH, X509_V_ERR_IP_ADDRESS_MISMATCH: .name
            case X509_V_ERR_CERT_HAS_EXPIRED, X509_V_ERR_CERT_NOT_YET_VALID: .time
            case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT, X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY,
                X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE, X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT,
                X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN, X509_V_ERR_CERT_SIGNATURE_FAILURE:
                .authority
            default: .other
            }
    }
}
