// For each certificate that it parses, OpenSSL before 3.2 searches all its decoders, also those of private keys and of
// PEM. This takes a third of a new connection. So a handshake runs in a library context that has fewer decoders. All
// algorithms there are those of OpenSSL's default provider, and certificates are verified as usual.

#include "CHandshake.h"

#include <openssl/core_dispatch.h>
#include <openssl/provider.h>
#include <openssl/rand.h>
#include <openssl/ssl.h>
#include <pthread.h>
#include <stdbool.h>
#include <string.h>

enum { DECODER_CAPACITY = 32 };

// `make_libraries` sets these once. They are never freed, because keys and threads refer to them.
static const OSSL_PROVIDER *default_provider;
/// Like all lists of algorithms, it ends with an empty entry.
static OSSL_ALGORITHM public_key_decoders[DECODER_CAPACITY + 1];
/// The first decodes only public keys, and the second nothing. Both are NULL if handshakes use the usual context.
static OSSL_LIB_CTX *handshake_library, *ticket_library;

// MARK: Providers

static const OSSL_ALGORITHM *algorithms(int operation, const OSSL_ALGORITHM *decoders, int *forbids_caching) {
    const OSSL_ALGORITHM *all = OSSL_PROVIDER_query_operation(default_provider, operation, forbids_caching);
    return operation == OSSL_OP_DECODER ? decoders : all;
}

static const OSSL_ALGORITHM *handshake_algorithms(void *state, int operation, int *forbids_caching) {
    return algorithms(operation, public_key_decoders, forbids_caching);
}

static const OSSL_ALGORITHM *ticket_algorithms(void *state, int operation, int *forbids_caching) {
    static const OSSL_ALGORITHM none[1];
    return algorithms(operation, none, forbids_caching);
}

static int start_handshake_provider(const OSSL_CORE_HANDLE *core, const OSSL_DISPATCH *core_functions,
                                    const OSSL_DISPATCH **functions, void **state) {
    static const OSSL_DISPATCH own[] = {{OSSL_FUNC_PROVIDER_QUERY_OPERATION, (void (*)(void))handshake_algorithms}, {0}};
    *functions = own;
    *state = OSSL_PROVIDER_get0_provider_ctx(default_provider);
    return 1;
}

static int start_ticket_provider(const OSSL_CORE_HANDLE *core, const OSSL_DISPATCH *core_functions,
                                 const OSSL_DISPATCH **functions, void **state) {
    static const OSSL_DISPATCH own[] = {{OSSL_FUNC_PROVIDER_QUERY_OPERATION, (void (*)(void))ticket_algorithms}, {0}};
    *functions = own;
    *state = OSSL_PROVIDER_get0_provider_ctx(default_provider);
    return 1;
}

// MARK: Library contexts

static int is_default_provider(OSSL_PROVIDER *provider, void *unused) {
    return strcmp(OSSL_PROVIDER_get0_name(provider), "default") == 0;
}

/// Returns false if there are none, or if they do not fit.
static bool list_public_key_decoders(void) {
    int count = 0, forbids_caching;
    const OSSL_ALGORITHM *decoder = OSSL_PROVIDER_query_operation(default_provider, OSSL_OP_DECODER, &forbids_caching);
    for (; decoder && decoder->algorithm_names; decoder++) {
        if (!strstr(decoder->property_definition, "structure=SubjectPublicKeyInfo")) continue;
        // The decoder "DER" only finds the type of a key, which the parser of certificates knows already.
        if (strcmp(decoder->algorithm_names, "DER") == 0) continue;
        if (count == DECODER_CAPACITY) return false;
        public_key_decoders[count++] = *decoder;
    }
    return count > 0;
}

/// Whether `library` has the kind of random generator that openssl.cnf has chosen for the usual context.
static bool has_usual_generator(OSSL_LIB_CTX *library) {
    EVP_RAND_CTX *usual = RAND_get0_primary(NULL), *own = RAND_get0_primary(library);
    return usual && own && EVP_RAND_is_a(EVP_RAND_CTX_get0_rand(own), EVP_RAND_get0_name(EVP_RAND_CTX_get0_rand(usual)));
}

/// Returns NULL after a failure.
static OSSL_LIB_CTX *make_library(OSSL_provider_init_fn *start) {
    OSSL_LIB_CTX *library = OSSL_LIB_CTX_new();
    bool works = library && OSSL_PROVIDER_add_builtin(library, "apus", start) && OSSL_PROVIDER_load(library, "apus");
    return works && has_usual_generator(library) ? library : NULL;
}

static void make_libraries(void) {
    if (OPENSSL_version_major() != 3 || OPENSSL_version_minor() >= 2) return;
    // If openssl.cnf or the program has chosen other providers, as for FIPS, handshakes must use these.
    if (!OSSL_PROVIDER_available(NULL, "default") || !OSSL_PROVIDER_do_all(NULL, is_default_provider, NULL)) return;
    default_provider = OSSL_PROVIDER_try_load(NULL, "default", 1);
    if (!default_provider || !list_public_key_decoders()) return;
    handshake_library = make_library(start_handshake_provider);
    if (handshake_library) ticket_library = make_library(start_ticket_provider);
}

// MARK: Handshakes

/// To make a ticket, OpenSSL copies the session by encoding and parsing it. The copy is only encoded again, so it needs
/// no decoded key. The peer's certificate was verified before, and the rest of the handshake parses none.
static int will_make_ticket(SSL *connection, void *unused) {
    // Passing NULL only asks for the thread's context. `apus_continue_handshake` restores it.
    if (OSSL_LIB_CTX_set0_default(NULL) == handshake_library) OSSL_LIB_CTX_set0_default(ticket_library);
    return 1;
}

void apus_prepare_handshakes(SSL_CTX *context) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, make_libraries);
    if (ticket_library) SSL_CTX_set_session_ticket_cb(context, will_make_ticket, NULL, NULL);
}

int apus_continue_handshake(SSL *connection) {
    if (!handshake_library) return SSL_do_handshake(connection);
    OSSL_LIB_CTX *usual = OSSL_LIB_CTX_set0_default(handshake_library);
    int status = SSL_do_handshake(connection);
    OSSL_LIB_CTX_set0_default(usual);
    return status;
}
