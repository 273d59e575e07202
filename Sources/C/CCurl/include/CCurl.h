// HTTP requests to an S3 store through libcurl, which is loaded on demand because it needs about 30 other libraries.

#pragma once

#include <stdbool.h>
#include <stddef.h>

/// Takes a part of the response. A longer one fails the request.
typedef struct {
    void *bytes;
    size_t capacity;
} ApusRoom;

typedef struct {
    const char *method, *url;
    /// Lines of the header, each ended by a line feed.
    const char *headers;
    /// NULL for the authorities of the system.
    const char *authorities;
    /// NULL for a request without a body.
    const void *body;
    size_t body_count;
    ApusRoom head_room, body_room;
    /// The request ends within a second after this function has returned true.
    bool (*is_cancelled)(void);
} ApusRequest;

typedef struct {
    /// NULL if a response has arrived.
    const char *failure;
    long status;
    size_t head_count, body_count;
} ApusResponse;

/// Call it once. Returns NULL, or why the library cannot be used.
const char *apus_curl_load(void);

/// A session keeps its connection for the next request. Thread: one at a time.
void *apus_curl_open(void);
void apus_curl_close(void *session);
ApusResponse apus_curl_send(void *session, const ApusRequest *request);
