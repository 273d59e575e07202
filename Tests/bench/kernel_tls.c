// Compares a server's time to send and receive over loopback TCP with and without kernel TLS.
//
//     cc -O2 kernel_tls.c -o kernel_tls -lssl -lcrypto && ./kernel_tls [--without-kernel] [rounds]
//
// One thread plays both ends, and times only the server's calls. The client uses OpenSSL against every kind of TLS,
// and every payload is compared. The protocol is TLS 1.3 with AES-256-GCM, the default of OpenSSL.

#define _GNU_SOURCE
#include <err.h>
#include <linux/tls.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>
#include <openssl/ssl.h>
#include <stdbool.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/sendfile.h>
#include <time.h>
#include <unistd.h>

#define CHECK(condition) ((condition) ? (void)0 : errx(1, "line %d: %s failed", __LINE__, #condition))

enum { RECORD_BYTES = 16 << 10, BATCH_BYTES = 4 * RECORD_BYTES, MOST_BYTES = 256 << 10 };
enum { SECRET_BYTES = 48, KEY_BYTES = 32, NONCE_BYTES = 12, HEADER_BYTES = 5, TAG_BYTES = 16 };
enum { MOST_ROUNDS = 1000, CALLS_PER_ROUND = 8 };
/// Apus works like OPENSSL. CIPHER builds the records itself, and uses only OpenSSL's AES-GCM.
enum Mode { PLAIN, OPENSSL, CIPHER, KERNEL, MODE_COUNT };
enum Operation { SEND, RECEIVE, SEND_FILE };

struct Cipher { EVP_CIPHER_CTX *context; unsigned char nonce[NONCE_BYTES]; uint64_t record_number; };
struct End {
    enum Mode mode;
    int socket;
    SSL *tls;
    BIO *gatherer;  // Joins records for one system call.
    struct Cipher output, input;
};
struct Connection { struct End server, client; };

static unsigned char payload[MOST_BYTES], received[MOST_BYTES], scratch[MOST_BYTES], records[2 * BATCH_BYTES];
static unsigned char server_secret[SECRET_BYTES], client_secret[SECRET_BYTES];
static int payload_file;

// MARK: Connecting

static void keep_secret(const SSL *tls, const char *line) {
    (void)tls;
    unsigned char *secret = NULL;
    if (strstr(line, "SERVER_TRAFFIC_SECRET_0")) secret = server_secret;
    if (strstr(line, "CLIENT_TRAFFIC_SECRET_0")) secret = client_secret;
    if (secret) CHECK(OPENSSL_hexstr2buf_ex(secret, SECRET_BYTES, NULL, strrchr(line, ' ') + 1, 0));
}

static SSL_CTX *make_context(void) {
    SSL_CTX *context = SSL_CTX_new(TLS_method());
    EVP_PKEY *key = EVP_EC_gen("P-256");
    X509 *certificate = X509_new();
    X509_gmtime_adj(X509_getm_notBefore(certificate), 0);
    X509_gmtime_adj(X509_getm_notAfter(certificate), 3600);
    CHECK(X509_set_pubkey(certificate, key) && X509_sign(certificate, key, EVP_sha256()));
    CHECK(SSL_CTX_use_certificate(context, certificate) && SSL_CTX_use_PrivateKey(context, key));
    CHECK(SSL_CTX_set_ciphersuites(context, "TLS_AES_256_GCM_SHA384"));
    SSL_CTX_set_num_tickets(context, 0);  // The kernel can then start at record number 0.
    SSL_CTX_set_read_ahead(context, 1);
    SSL_CTX_set_keylog_callback(context, keep_secret);
    return context;
}

/// HKDF-Expand-Label for at most one block. Source: RFC 8446, section 7.1.
static void derive(const unsigned char *secret, const char *label, unsigned char *result, int byte_count) {
    unsigned char input[32], block[SECRET_BYTES];
    int length = sprintf((char *)input, "%c%c%c%s%c%c", 0, byte_count, (int)strlen(label), label, 0, 1);
    CHECK(HMAC(EVP_sha384(), secret, SECRET_BYTES, input, length, block, NULL));
    memcpy(result, block, byte_count);
}

static void set_kernel_key(int socket, int direction, const unsigned char *secret) {
    struct tls12_crypto_info_aes_gcm_256 keys = {.info = {TLS_1_3_VERSION, TLS_CIPHER_AES_GCM_256}};
    unsigned char nonce[NONCE_BYTES];
    derive(secret, "tls13 key", keys.key, sizeof keys.key);
    derive(secret, "tls13 iv", nonce, sizeof nonce);
    memcpy(keys.salt, nonce, sizeof keys.salt);
    memcpy(keys.iv, nonce + sizeof keys.salt, sizeof keys.iv);
    if (setsockopt(socket, SOL_TLS, direction, &keys, sizeof keys)) err(1, "the kernel rejects the AES-GCM key");
}

static void use_kernel(struct End *server) {
    if (setsockopt(server->socket, SOL_TCP, TCP_ULP, "tls", 3))
        err(1, "the kernel has no TLS (try `modprobe tls`, kernel_tls.bash or --without-kernel)");
    set_kernel_key(server->socket, TLS_TX, server_secret);
    set_kernel_key(server->socket, TLS_RX, client_secret);
    if (setsockopt(server->socket, SOL_TLS, TLS_RX_EXPECT_NO_PAD, &(int){1}, sizeof(int)))
        warn("receiving needs an extra copy without TLS_RX_EXPECT_NO_PAD");
    server->mode = KERNEL;
}

static struct Cipher make_cipher(const unsigned char *secret, bool encrypts) {
    struct Cipher cipher = {.context = EVP_CIPHER_CTX_new()};
    unsigned char key[KEY_BYTES];
    derive(secret, "tls13 key", key, KEY_BYTES);
    derive(secret, "tls13 iv", cipher.nonce, NONCE_BYTES);
    CHECK(EVP_CipherInit(cipher.context, EVP_aes_256_gcm(), key, NULL, encrypts));
    return cipher;
}

static void use_cipher(struct End *server) {
    server->output = make_cipher(server_secret, true);
    server->input = make_cipher(client_secret, false);
    server->mode = CIPHER;
}

/// The socket's buffers hold the largest payload, so the only thread never waits for a reader.
static int make_socket(void) {
    int result = socket(AF_INET, SOCK_STREAM, 0);
    CHECK(!setsockopt(result, SOL_TCP, TCP_NODELAY, &(int){1}, sizeof(int)));
    CHECK(!setsockopt(result, SOL_SOCKET, SO_SNDBUF, &(int){4 * MOST_BYTES}, sizeof(int)));
    CHECK(!setsockopt(result, SOL_SOCKET, SO_RCVBUF, &(int){4 * MOST_BYTES}, sizeof(int)));
    return result;
}

static void use_openssl(struct End *end, SSL_CTX *context) {
    end->mode = OPENSSL;
    end->tls = SSL_new(context);
    CHECK(SSL_set_fd(end->tls, end->socket));
    end->gatherer = BIO_push(BIO_new(BIO_f_buffer()), BIO_new_socket(end->socket, BIO_NOCLOSE));
    CHECK(BIO_set_write_buffer_size(end->gatherer, 2 * BATCH_BYTES));
}

static void shake_hands(struct End *server, struct End *client) {
    CHECK(BIO_socket_nbio(server->socket, 1) && BIO_socket_nbio(client->socket, 1));
    for (int step = 0; SSL_accept(server->tls) != 1; step++) {
        CHECK(step < 10000);
        SSL_connect(client->tls);
    }
    CHECK(BIO_socket_nbio(server->socket, 0) && BIO_socket_nbio(client->socket, 0));
}

static struct Connection make_connection(enum Mode mode, SSL_CTX *context) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t length = sizeof address;
    int listener = make_socket();
    CHECK(!bind(listener, &address, length) && !listen(listener, 1) && !getsockname(listener, &address, &length));
    struct End client = {.socket = make_socket()};
    CHECK(!connect(client.socket, &address, length));
    struct End server = {.socket = accept(listener, NULL, NULL)};
    close(listener);
    if (mode != PLAIN) {
        use_openssl(&server, context);
        use_openssl(&client, context);
        shake_hands(&server, &client);
    }
    if (mode == CIPHER) use_cipher(&server);
    if (mode == KERNEL) use_kernel(&server);
    return (struct Connection){server, client};
}

// MARK: Sending and receiving

/// Encrypts or decrypts the content of a record. The byte for the content's type is changed in place.
static void run_cipher(struct Cipher *cipher, unsigned char *record, const void *from, void *to, int byte_count) {
    unsigned char nonce[NONCE_BYTES], *type = record + HEADER_BYTES + byte_count, *tag = type + 1;
    memcpy(nonce, cipher->nonce, NONCE_BYTES);
    for (int index = 0; index < 8; index++) nonce[NONCE_BYTES - 1 - index] ^= cipher->record_number >> 8 * index;
    cipher->record_number++;
    EVP_CIPHER_CTX *context = cipher->context;
    int count, encrypts = EVP_CIPHER_CTX_is_encrypting(context);
    CHECK(EVP_CipherInit_ex(context, NULL, NULL, NULL, nonce, encrypts));
    CHECK(EVP_CipherUpdate(context, NULL, &count, record, HEADER_BYTES));
    CHECK(EVP_CipherUpdate(context, to, &count, from, byte_count) && EVP_CipherUpdate(context, type, &count, type, 1));
    if (!encrypts) CHECK(EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_SET_TAG, TAG_BYTES, tag));
    CHECK(EVP_CipherFinal_ex(context, tag, &count));
    if (encrypts) CHECK(EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_GET_TAG, TAG_BYTES, tag));
}

static void send_records(struct End *end, const unsigned char *bytes, int byte_count) {
    for (int offset = 0, used = 0; offset < byte_count; offset += RECORD_BYTES) {
        int count = MIN(byte_count - offset, RECORD_BYTES), length = count + 1 + TAG_BYTES;
        unsigned char *record = records + used;
        memcpy(record, (unsigned char[]){SSL3_RT_APPLICATION_DATA, 3, 3, length >> 8, length}, HEADER_BYTES);
        record[HEADER_BYTES + count] = SSL3_RT_APPLICATION_DATA;
        run_cipher(&end->output, record, bytes + offset, record + HEADER_BYTES, count);
        used += HEADER_BYTES + length;
        if (used < BATCH_BYTES && offset + count < byte_count) continue;
        CHECK(send(end->socket, records, used, 0) == used);
        used = 0;
    }
}

/// Receives one record of a known size, and returns that size.
static int receive_record(struct End *end, unsigned char *room, int byte_count) {
    int length = HEADER_BYTES + byte_count + 1 + TAG_BYTES;
    CHECK(recv(end->socket, records, length, MSG_WAITALL) == length);
    run_cipher(&end->input, records, records + HEADER_BYTES, room, byte_count);
    return byte_count;
}

/// With OpenSSL, works like `TLSConnection.encrypt`: sends one record directly, and copies several into batches.
static void send_bytes(struct End *end, const unsigned char *bytes, int byte_count) {
    if (end->mode == CIPHER) return send_records(end, bytes, byte_count);
    if (end->mode != OPENSSL) return CHECK(send(end->socket, bytes, byte_count, 0) == byte_count);
    bool gathers = byte_count > RECORD_BYTES;
    BIO *output = gathers ? end->gatherer : SSL_get_rbio(end->tls);
    if (output != SSL_get_wbio(end->tls) && BIO_up_ref(output)) SSL_set0_wbio(end->tls, output);
    for (int offset = 0; offset < byte_count; offset += BATCH_BYTES) {
        CHECK(SSL_write(end->tls, bytes + offset, MIN(byte_count - offset, BATCH_BYTES)) > 0);
        if (gathers) CHECK(BIO_flush(output) == 1);
    }
}

static void send_file(struct End *end, int byte_count) {
    if (end->mode == PLAIN || end->mode == KERNEL)
        return CHECK(sendfile(end->socket, payload_file, &(off_t){0}, byte_count) == byte_count);
    CHECK(pread(payload_file, scratch, byte_count, 0) == byte_count);
    send_bytes(end, scratch, byte_count);
}

static void receive_bytes(struct End *end, int byte_count) {
    for (int offset = 0, count; offset < byte_count; offset += count) {
        switch (end->mode) {
        case OPENSSL: count = SSL_read(end->tls, received + offset, MOST_BYTES - offset); break;
        case CIPHER: count = receive_record(end, received + offset, MIN(byte_count - offset, RECORD_BYTES)); break;
        default: count = recv(end->socket, received + offset, MOST_BYTES - offset, 0);
        }
        CHECK(count > 0);
    }
}

// MARK: Measuring

static long now_nanoseconds(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec * 1000000000L + time.tv_nsec;
}

static long time_server(struct Connection *connection, enum Operation operation, int byte_count) {
    struct End *server = &connection->server, *client = &connection->client;
    // A byte in the other direction carries TCP's acknowledgement, as a command or a reply does.
    send_bytes(operation == RECEIVE ? server : client, payload, 1);
    receive_bytes(operation == RECEIVE ? client : server, 1);
    memset(received, 0, byte_count);

    if (operation == RECEIVE) send_bytes(client, payload, byte_count);
    long start = now_nanoseconds();
    switch (operation) {
    case SEND: send_bytes(server, payload, byte_count); break;
    case RECEIVE: receive_bytes(server, byte_count); break;
    case SEND_FILE: send_file(server, byte_count); break;
    }
    long nanoseconds = now_nanoseconds() - start;
    if (operation != RECEIVE) receive_bytes(client, byte_count);
    CHECK(memcmp(received, payload, byte_count) == 0);
    return nanoseconds;
}

static long time_copy(int byte_count) {
    void *(*volatile copy)(void *, const void *, size_t) = memcpy;  // The compiler must keep each call.
    long start = now_nanoseconds();
    for (int call = 0; call < CALLS_PER_ROUND; call++) copy(scratch, payload, byte_count);
    return (now_nanoseconds() - start) / CALLS_PER_ROUND;
}

static int compare(const void *left, const void *right) {
    return (*(long *)left > *(long *)right) - (*(long *)left < *(long *)right);
}

static long median(long *times, int count) {
    qsort(times, count, sizeof *times, compare);
    return times[count / 2];
}

/// The modes take turns, so that other load on the machine affects them equally.
static void print_row(struct Connection *connections, int modes, int rounds, enum Operation operation, int byte_count) {
    long times[MODE_COUNT][MOST_ROUNDS * CALLS_PER_ROUND], copy_times[MOST_ROUNDS], medians[MODE_COUNT];
    for (int round = 0; round < rounds; round++) {
        for (int mode = 0; mode < modes; mode++)
            for (int call = 0; call < CALLS_PER_ROUND; call++)
                times[mode][round * CALLS_PER_ROUND + call] = time_server(&connections[mode], operation, byte_count);
        copy_times[round] = time_copy(byte_count);
    }
    for (int mode = 0; mode < modes; mode++) medians[mode] = median(times[mode], rounds * CALLS_PER_ROUND);
    const char *names[] = {"send", "receive", "send file"};
    printf("%-9s %7d %9ld", names[operation], byte_count, median(copy_times, rounds));
    for (int mode = 0; mode < modes; mode++) printf(" %9ld", medians[mode]);
    if (modes > KERNEL) printf(" %17.2f", (double)medians[KERNEL] / medians[OPENSSL]);
    puts("");
}

int main(int count, char **arguments) {
    int modes = MODE_COUNT, rounds = 201;
    for (int index = 1; index < count; index++) {
        if (strcmp(arguments[index], "--without-kernel") == 0) modes = KERNEL;
        else rounds = atoi(arguments[index]);
    }
    if (rounds < 1 || rounds > MOST_ROUNDS) errx(2, "usage: [--without-kernel] [rounds: 1 to %d]", MOST_ROUNDS);

    payload_file = memfd_create("payload", 0);
    CHECK(RAND_bytes(payload, MOST_BYTES) == 1 && write(payload_file, payload, MOST_BYTES) == MOST_BYTES);
    SSL_CTX *context = make_context();
    struct Connection connections[MODE_COUNT];
    for (int mode = 0; mode < modes; mode++) connections[mode] = make_connection(mode, context);

    printf("Nanoseconds per payload, %s\n", OpenSSL_version(OPENSSL_VERSION));
    puts("operation   bytes  one copy     plain   OpenSSL    cipher    kernel  kernel : OpenSSL");
    const int byte_counts[] = {32, 1 << 10, RECORD_BYTES, MOST_BYTES, 0};
    for (int operation = SEND; operation <= RECEIVE; operation++)
        for (const int *bytes = byte_counts; *bytes; bytes++) print_row(connections, modes, rounds, operation, *bytes);
    print_row(connections, modes, rounds, SEND_FILE, MOST_BYTES);
}
