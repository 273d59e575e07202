// Loads libcurl, and sets the options of a request. Swift cannot call its variadic functions.

#include "CCurl.h"

#define CURL_DISABLE_TYPECHECK
#include <curl/curl.h>
#include <dlfcn.h>
#include <stdlib.h>
#include <string.h>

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
    const ApusRequest *request;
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
    if (count > download->request->room_count - download->count) return 0;
    memcpy((char *)download->request->room + download->count, bytes, count);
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

ApusResponse apus_curl_send(void *session, const ApusRequest *request) {
    Download download = {request, 0};
    struct curl_slist *headers = split_lines(request->headers);
    CURLcode code = CURLE_OK;
    curl.easy_reset(session);
#define SET(option, value) \
    if (code == CURLE_OK) code = curl.easy_setopt(session, CURLOPT_##option, value)
    SET(URL, request->url);
    SET(CUSTOMREQUEST, request->method);
    SET(HTTPHEADER, headers);
    SET(AWS_SIGV4, request->signature);
    SET(USERNAME, request->key_id);
    SET(PASSWORD, request->secret);
    SET(NOSIGNAL, 1L);
    SET(CONNECTTIMEOUT, 5L);
    SET(LOW_SPEED_LIMIT, 100L);
    SET(LOW_SPEED_TIME, 20L);
    SET(WRITEFUNCTION, receive);
    SET(WRITEDATA, &download);
    SET(NOPROGRESS, 0L);
    SET(XFERINFOFUNCTION, check);
    SET(XFERINFODATA, request);
    if (request->authorities) { SET(CAINFO, request->authorities); }
    if (request->body_count > 0) {
        SET(POSTFIELDS, request->body);
        SET(POSTFIELDSIZE_LARGE, (curl_off_t)request->body_count);
    }
    if (code == CURLE_OK) code = curl.easy_perform(session);
    ApusResponse response = {code == CURLE_OK ? NULL : curl.easy_strerror(code), 0, download.count};
    curl.easy_getinfo(session, CURLINFO_RESPONSE_CODE, &response.status);
    curl.slist_free_all(headers);
    return response;
}
