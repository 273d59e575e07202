// The part of libmicrohttpd that Apus uses. The library is loaded on demand: with GnuTLS, which Debian links to it, it
// would cost every server 2.7 MB.

#pragma once

#include <stdbool.h>
#include <stddef.h>

#pragma clang assume_nonnull begin

/// Parses requests and writes responses on the connections that it is given. It has no thread and no listening socket.
typedef struct MHD_Daemon ApusHTTPDaemon;
/// A request. It is valid within a callback, and from `apus_http_suspend` to `apus_http_resume`.
typedef struct MHD_Connection ApusHTTPExchange;

/// The functions that `apus_http_run` calls. `file` names the connection. A result of false closes it.
typedef struct {
    void *context;
    /// The header of a request has arrived.
    bool (*begin)(void *context, int file, ApusHTTPExchange *exchange, const char *method, const char *path);
    /// A piece of its body has arrived.
    bool (*receive)(void *context, int file, const void *bytes, size_t count);
    /// The request is complete, and wants a response or a suspension. This is called again after `apus_http_resume`.
    bool (*answer)(void *context, int file, ApusHTTPExchange *exchange);
    /// The response was sent, or never will be.
    void (*finish)(void *context, int file);
    /// The library is about to close the descriptor.
    void (*close)(void *context, int file);
} ApusHTTPCallbacks;

/// Loads the library. Returns NULL, or the reason of a failure.
const char *_Nullable apus_http_load(void);
/// `callbacks` must outlive the daemon. `header_byte_count` is the memory of each connection.
ApusHTTPDaemon *_Nullable apus_http_start(ApusHTTPCallbacks *callbacks, size_t header_byte_count);
/// Takes over a non-blocking socket. After a failure, it is closed.
bool apus_http_add(ApusHTTPDaemon *daemon, int file);
/// Returns a descriptor that is readable when `apus_http_run` has work.
int apus_http_file(ApusHTTPDaemon *daemon);
/// Works without waiting, and returns whether more work is left.
bool apus_http_run(ApusHTTPDaemon *daemon);

const char *_Nullable apus_http_header(ApusHTTPExchange *exchange, const char *name);
void apus_http_suspend(ApusHTTPExchange *exchange);
void apus_http_resume(ApusHTTPExchange *exchange);
/// `headers` has names and values in turn, each ended by a zero byte, and then an empty name. All bytes are copied.
bool apus_http_respond(ApusHTTPExchange *exchange, unsigned status, const char *headers, const void *_Nullable body,
                       size_t count);

#pragma clang assume_nonnull end
