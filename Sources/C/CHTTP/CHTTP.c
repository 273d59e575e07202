// Loads libmicrohttpd, and turns its callbacks into those of CHTTP.h.

#include "CHTTP.h"

#include <dlfcn.h>
#include <microhttpd.h>
#include <string.h>
#include <sys/socket.h>

// ./package reads this name, and adds the library to the packages.
#define LOADED_LIBRARY "libmicrohttpd.so.12"

#define FUNCTIONS(X)                                                                                     \
    X(start_daemon) X(add_connection) X(run) X(get_timeout) X(get_daemon_info) X(get_connection_info)    \
    X(lookup_connection_value) X(suspend_connection) X(resume_connection) X(create_response_from_buffer) \
    X(add_response_header) X(queue_response) X(destroy_response)

static struct {
#define DECLARE(name) __typeof__(MHD_##name) *name;
    FUNCTIONS(DECLARE)
} mhd;

const char *apus_http_load(void) {
    void *library = dlopen(LOADED_LIBRARY, RTLD_NOW | RTLD_LOCAL);
    if (!library) return dlerror();
#define LOAD(name) \
    if (!(mhd.name = dlsym(library, "MHD_" #name))) return dlerror();
    FUNCTIONS(LOAD)
    return NULL;
}

static int file_of(ApusHTTPExchange *exchange) {
    return mhd.get_connection_info(exchange, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
}

static enum MHD_Result advance(void *closure, ApusHTTPExchange *exchange, const char *path, const char *method,
                               const char *version, const char *body, size_t *count, void **mark) {
    ApusHTTPCallbacks *callbacks = closure;
    int file = file_of(exchange);
    bool goes_on;
    if (!*mark) {
        *mark = closure;
        goes_on = callbacks->begin(callbacks->context, file, exchange, method, path);
    } else if (*count > 0) {
        goes_on = callbacks->receive(callbacks->context, file, body, *count);
        *count = 0;
    } else {
        goes_on = callbacks->answer(callbacks->context, file, exchange);
    }
    return goes_on ? MHD_YES : MHD_NO;
}

static void finish(void *closure, ApusHTTPExchange *exchange, void **mark, enum MHD_RequestTerminationCode code) {
    ApusHTTPCallbacks *callbacks = closure;
    callbacks->finish(callbacks->context, file_of(exchange));
}

static void notice(void *closure, ApusHTTPExchange *exchange, void **mark, enum MHD_ConnectionNotificationCode code) {
    ApusHTTPCallbacks *callbacks = closure;
    if (code == MHD_CONNECTION_NOTIFY_CLOSED) callbacks->close(callbacks->context, file_of(exchange));
}

ApusHTTPDaemon *apus_http_start(ApusHTTPCallbacks *callbacks, size_t header_byte_count) {
    return mhd.start_daemon(MHD_USE_EPOLL | MHD_USE_NO_LISTEN_SOCKET | MHD_ALLOW_SUSPEND_RESUME, 0, NULL, NULL,
                            advance, callbacks,
                            MHD_OPTION_NOTIFY_COMPLETED, finish, callbacks,
                            MHD_OPTION_NOTIFY_CONNECTION, notice, callbacks,
                            MHD_OPTION_CONNECTION_MEMORY_LIMIT, header_byte_count,
                            MHD_OPTION_END);
}

bool apus_http_add(ApusHTTPDaemon *daemon, int file) {
    struct sockaddr_storage unknown = {0};  // The caller keeps the address of the peer.
    return mhd.add_connection(daemon, file, (struct sockaddr *)&unknown, sizeof unknown) == MHD_YES;
}

int apus_http_file(ApusHTTPDaemon *daemon) { return mhd.get_daemon_info(daemon, MHD_DAEMON_INFO_EPOLL_FD)->epoll_fd; }

bool apus_http_run(ApusHTTPDaemon *daemon) {
    MHD_UNSIGNED_LONG_LONG milliseconds;
    mhd.run(daemon);
    return mhd.get_timeout(daemon, &milliseconds) == MHD_YES && milliseconds == 0;
}

const char *apus_http_header(ApusHTTPExchange *exchange, const char *name) {
    return mhd.lookup_connection_value(exchange, MHD_HEADER_KIND, name);
}

void apus_http_suspend(ApusHTTPExchange *exchange) { mhd.suspend_connection(exchange); }

void apus_http_resume(ApusHTTPExchange *exchange) { mhd.resume_connection(exchange); }

bool apus_http_respond(ApusHTTPExchange *exchange, unsigned status, const char *headers, const void *body,
                       size_t count) {
    struct MHD_Response *response = mhd.create_response_from_buffer(count, (void *)body, MHD_RESPMEM_MUST_COPY);
    if (!response) return false;
    bool is_complete = true;
    while (*headers && is_complete) {
        const char *value = headers + strlen(headers) + 1;
        is_complete = mhd.add_response_header(response, headers, value) == MHD_YES;
        headers = value + strlen(value) + 1;
    }
    bool is_queued = is_complete && mhd.queue_response(exchange, status, response) == MHD_YES;
    mhd.destroy_response(response);
    return is_queued;
}
