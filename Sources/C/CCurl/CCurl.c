// Loads libcurl, and sets the options of a request. Swift cannot call its variadic functions.

#include "CCurl.h"

#define CURL_DISABLE_TYPECHECK
#include <curl/curl.h>
#include <dlfcn.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

// ./package reads this name, and adds the library to the packages.
#define LOADED_LIBRARY "libcurl.so.4"

#define FUNCTIONS(X)                                                                                         \
    X(global_init) X(easy_init) X(easy_reset) X(easy_setopt) X(easy_perform) X(easy_getinfo) X(easy_cleanup) \
    X(easy_strerror) X(slist_append) X(slist_free_all)

static struct {
#define DECLARE(name) __typeof__(curl_##name) *name;
    FUNCTIONS(DECLARE)
} curl;

typedef struct {
    ApusRoom room;
    size_t count;
} Download;

const char *apus_curl_load(void) {
    void *library = dlopen(LOADED_LIBRARY, RTLD_NOW | RTLD_LOCAL);
    if (!library) return dlerror();
#define LOAD(name) \
    if (!(curl.name = dlsym(library, "curl_" #name))) return dlerror();
    FUNCTIONS(LOAD)
    return curl.global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK ? NULL : "libcurl does not start";
}

void *apus_curl_open(void) { return curl.easy_init(); }

void apus_curl_close(void *session) { curl.easy_cleanup(session); }

static size_t receive(char *bytes, size_t size, size_t count, Download *download) {
    if (count > download->room.capacity - download->count) return 0;
    memcpy((char *)download->room.bytes + download->count, bytes, count);
    download->count += count;
    return count;
}

static int check(const ApusRequest *request, curl_off_t a, curl_off_t b, curl_off_t c, curl_off_t d) {
    return request->is_cancelled();
}

static struct curl_slist *split_lines(const char *text) {
    struct curl_slist *list = NULL;
    for (const char *end; (end = strchr(text, '\n')); text = end + 1) {
        char *line = strndup(text, end - text);
        if (line) list = curl.slist_append(list, line);
        free(line);
    }
    return list;
}

// libcurl knows only the file of the system that has built it, and fails if that file is missing.
static void trust_system(void *session) {
    static const char *const files[] = {
        "/etc/ssl/certs/ca-certificates.crt",                 // Debian, Arch
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",  // Fedora, RHEL
        "/etc/pki/tls/certs/ca-bundle.crt",                   // Amazon Linux
        "/etc/ssl/ca-bundle.pem",                             // openSUSE
        "/etc/ssl/cert.pem",                                  // Alpine
        NULL,
    };
    const char *const *file = files, *folder = getenv("SSL_CERT_DIR");
    while (*file && access(*file, R_OK) != 0) file++;
    // Some builds of libcurl lack some of these options.
    curl.easy_setopt(session, CURLOPT_CAINFO, *file);
    curl.easy_setopt(session, CURLOPT_PROXY_CAINFO, *file);
    curl.easy_setopt(session, CURLOPT_CAPATH, folder && *folder ? folder : "/etc/ssl/certs");
}

ApusResponse apus_curl_send(void *session, const ApusRequest *request) {
    Download head = {request->head_room, 0}, body = {request->body_room, 0};
    struct curl_slist *headers = split_lines(request->headers);
    CURLcode code = CURLE_OK;
    curl.easy_reset(session);
#define SET(option, value) \
    if (code == CURLE_OK) code = curl.easy_setopt(session, CURLOPT_##option, value)
    SET(URL, request->url);
    SET(CUSTOMREQUEST, request->method);
    SET(HTTPHEADER, headers);
    SET(NOSIGNAL, 1L);
    // This includes resolving the name. glibc waits 5 seconds for each dead name server, in each search domain.
    SET(CONNECTTIMEOUT, 30L);
    SET(LOW_SPEED_LIMIT, 100L);
    SET(LOW_SPEED_TIME, 20L);
    SET(WRITEFUNCTION, receive);
    SET(WRITEDATA, &body);
    SET(HEADERFUNCTION, receive);
    SET(HEADERDATA, &head);
    SET(NOPROGRESS, 0L);
    SET(XFERINFOFUNCTION, check);
    SET(XFERINFODATA, request);
    if (request->authorities) {
        SET(CAINFO, request->authorities);
    } else {
        trust_system(session);
    }
    if (request->body) {
        SET(POSTFIELDS, request->body);
        SET(POSTFIELDSIZE_LARGE, (curl_off_t)request->body_count);
    }
    if (code == CURLE_OK) code = curl.easy_perform(session);
    ApusResponse response = {code == CURLE_OK ? NULL : curl.easy_strerror(code), 0, head.count, body.count};
    curl.easy_getinfo(session, CURLINFO_RESPONSE_CODE, &response.status);
    curl.slist_free_all(headers);
    return response;
}
