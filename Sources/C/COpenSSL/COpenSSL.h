// OpenSSL 3 for Swift. Swift cannot import macros with arguments, so those that Apus needs are repeated here.

#pragma once

#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/sha.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

static const uint64_t APUS_NO_TLS_1_0 = SSL_OP_NO_TLSv1;
static const uint64_t APUS_NO_TLS_1_1 = SSL_OP_NO_TLSv1_1;
static const uint64_t APUS_NO_TLS_1_2 = SSL_OP_NO_TLSv1_2;
static const uint64_t APUS_NO_TLS_1_3 = SSL_OP_NO_TLSv1_3;
static const uint64_t APUS_NO_TICKETS = SSL_OP_NO_TICKET;
static const uint64_t APUS_PREFER_SERVER_CIPHERS = SSL_OP_CIPHER_SERVER_PREFERENCE;

/// The options of all connections. Many clients close without a TLS alert. This is harmless, because an incomplete
/// command never runs.
static const uint64_t APUS_COMMON_TLS_OPTIONS =
    SSL_OP_NO_SSLv3 | SSL_OP_NO_COMPRESSION | SSL_OP_NO_RENEGOTIATION | SSL_OP_IGNORE_UNEXPECTED_EOF;

/// Returns the name at `index` if it is a URI, else NULL.
static inline const ASN1_STRING *apus_uri_at(const GENERAL_NAMES *names, int index) {
    const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, index);
    return name->type == GEN_URI ? name->d.uniformResourceIdentifier : NULL;
}

static inline long apus_set_server_name(SSL *connection, const char *name) {
    return SSL_set_tlsext_host_name(connection, name);
}

/// Returns a context for HMAC-SHA-256 with this key, or NULL.
static inline EVP_MAC_CTX *apus_new_hmac(const unsigned char *key, size_t length) {
    EVP_MAC *algorithm = EVP_MAC_fetch(NULL, "HMAC", NULL);
    EVP_MAC_CTX *context = algorithm ? EVP_MAC_CTX_new(algorithm) : NULL;
    EVP_MAC_free(algorithm);
    OSSL_PARAM parameters[] = {OSSL_PARAM_construct_utf8_string("digest", (char *)"SHA256", 0), OSSL_PARAM_END};
    if (context && EVP_MAC_init(context, key, length, parameters) == 1) return context;
    EVP_MAC_CTX_free(context);
    return NULL;
}

// The digests use deprecated functions. The newer ones would initialize OpenSSL, and allocate in each call.
#pragma clang diagnostic push
#pragma clang diagnostic ignored "-Wdeprecated-declarations"

/// Stores the 20 bytes of a SHA-1 digest.
static inline void apus_sha1(const void *bytes, size_t count, void *digest) {
    SHA_CTX context;
    SHA1_Init(&context);
    SHA1_Update(&context, bytes, count);
    SHA1_Final((unsigned char *)digest, &context);
}

/// Stores the 32 bytes of a SHA-256 digest.
static inline void apus_sha256(const void *bytes, size_t count, unsigned char *digest) {
    SHA256_CTX context;
    SHA256_Init(&context);
    SHA256_Update(&context, bytes, count);
    SHA256_Final(digest, &context);
}

#pragma clang diagnostic pop
