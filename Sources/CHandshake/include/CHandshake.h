// TLS handshakes that spend less time on the certificates of peers.

#pragma once

struct ssl_ctx_st;
struct ssl_st;

/// Call this for each context, before its first connection. Thread: any.
void apus_prepare_handshakes(struct ssl_ctx_st *context);

/// Like `SSL_do_handshake`.
int apus_continue_handshake(struct ssl_st *connection);
