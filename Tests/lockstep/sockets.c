// The calls for TCP sockets over IPv4. No real port is opened, so runs need no network namespace.

#include "world.h"

#include <netinet/in.h>
#include <sys/socket.h>

#define SYSTEM_CALL_COST (4 * MICROSECOND)

// MARK: Addresses

static Address address_of(const struct sockaddr *address) {
    const struct sockaddr_in *internet = (const void *)address;
    return (Address){ntohl(internet->sin_addr.s_addr), ntohs(internet->sin_port)};
}

static int store_address(const File *socket, Address address, struct sockaddr *room, socklen_t *byte_count) {
    if (!room) return 0;
    struct sockaddr_in internet = {socket->is_in_process ? AF_UNIX : AF_INET, htons(address.port), {htonl(address.host)}};
    memcpy(room, &internet, least(*byte_count, sizeof internet));
    *byte_count = sizeof internet;
    return 0;
}

static uint16_t next_port(void) { return 32768 + world->last_port++ % 28000; }

EXPORT int getsockname(int descriptor, __SOCKADDR_ARG room, socklen_t *byte_count) {
    File *socket = file_of(descriptor);
    return socket ? store_address(socket, socket->local, room.__sockaddr__, byte_count) : fail(ENOTSOCK);
}

EXPORT int getpeername(int descriptor, __SOCKADDR_ARG room, socklen_t *byte_count) {
    File *socket = file_of(descriptor);
    if (!socket) return fail(ENOTSOCK);
    if (socket->kind != file_stream || socket->received_ending == ending_reset) return fail(ENOTCONN);
    return store_address(socket, socket->remote, room.__sockaddr__, byte_count);
}

// MARK: Connecting

EXPORT int socket(int family, int type, int protocol) {
    if (family != AF_INET || (type & ~(SOCK_NONBLOCK | SOCK_CLOEXEC)) != SOCK_STREAM) return fail(EAFNOSUPPORT);
    return open_descriptor(new_file(file_new_socket, my_process), type);
}

EXPORT int socketpair(int family, int type, int protocol, int descriptors[2]) {
    File *ends[2];
    for (int side = 0; side < 2; side++) ends[side] = new_file(file_stream, my_process);
    for (int side = 0; side < 2; side++) {
        ends[side]->peer = index_of(ends[!side]);
        ends[side]->is_in_process = true;
        descriptors[side] = open_descriptor(ends[side], type);
    }
    return 0;
}

EXPORT int bind(int descriptor, __CONST_SOCKADDR_ARG address, socklen_t byte_count) {
    File *socket = file_of(descriptor);
    if (!socket) return fail(ENOTSOCK);
    Address wanted = address_of(address.__sockaddr__);
    for (File *other = world->files; wanted.port && other < world->files + world->file_count; other++) {
        bool shares_host = !wanted.host || !other->local.host || other->local.host == wanted.host;
        if (other->kind == file_listener && shares_host && other->local.port == wanted.port) return fail(EADDRINUSE);
    }
    socket->local = (Address){wanted.host, wanted.port ? wanted.port : next_port()};
    return 0;
}

EXPORT int listen(int descriptor, int backlog) {
    File *socket = file_of(descriptor);
    if (!socket) return fail(ENOTSOCK);
    socket->kind = file_listener;
    return 0;
}

static int take_error(File *socket) {
    int error = socket->error;
    socket->error = 0;
    return error;
}

EXPORT int connect(int descriptor, __CONST_SOCKADDR_ARG address, socklen_t byte_count) {
    File *socket = file_of(descriptor);
    if (!socket) return fail(ENOTSOCK);
    if (socket->kind != file_new_socket) return fail(socket->kind == file_connecting ? EALREADY : EISCONN);
    spend(5 * SYSTEM_CALL_COST);
    if (!socket->local.host) socket->local.host = INADDR_LOOPBACK;
    if (!socket->local.port) socket->local.port = next_port();
    socket->remote = address_of(address.__sockaddr__);
    socket->kind = file_connecting;
    transmit(socket);
    while (socket->kind == file_connecting) {
        if (!block_on(socket)) return fail(EINPROGRESS);
    }
    return socket->error ? fail(take_error(socket)) : 0;
}

EXPORT int accept4(int descriptor, __SOCKADDR_ARG room, socklen_t *byte_count, int flags) {
    spend(SYSTEM_CALL_COST);
    File *listener = file_of(descriptor);
    if (!listener || listener->kind != file_listener) return fail(EINVAL);
    while (listener->taken == listener->written) {
        if (!block_on(listener)) return fail(EAGAIN);
    }
    File *socket = &world->files[dequeue(listener)];
    store_address(socket, socket->remote, room.__sockaddr__, byte_count);
    return open_descriptor(socket, flags);
}

EXPORT int shutdown(int descriptor, int directions) {
    File *socket = file_of(descriptor);
    if (!socket) return fail(ENOTSOCK);
    if (socket->kind != file_stream || socket->received_ending == ending_reset) return fail(ENOTCONN);
    socket->has_stopped_reading |= directions != SHUT_WR;
    if (directions != SHUT_RD && !socket->sent_ending) {
        socket->sent_ending = ending_finished;
        transmit(socket);
    }
    notify(socket);
    return 0;
}

// MARK: Options

EXPORT int setsockopt(int descriptor, int level, int option, const void *value, socklen_t byte_count) {
    File *socket = file_of(descriptor);
    if (!socket) return fail(ENOTSOCK);
    const struct linger *linger = value;
    if (level == SOL_SOCKET && option == SO_LINGER) socket->resets_at_close = linger->l_onoff && !linger->l_linger;
    return 0;
}

EXPORT int getsockopt(int descriptor, int level, int option, void *value, socklen_t *byte_count) {
    File *socket = file_of(descriptor);
    if (!socket) return fail(ENOTSOCK);
    if (level != SOL_SOCKET || (option != SO_ERROR && option != SO_TYPE)) return fail(ENOPROTOOPT);
    *(int *)value = option == SO_ERROR ? take_error(socket) : SOCK_STREAM;
    *byte_count = sizeof(int);
    return 0;
}

// MARK: Bytes

/// Returns how many bytes have fitted into the buffer of the receiver.
static size_t put(File *receiver, const char *bytes, size_t byte_count) {
    size_t count = least(byte_count, buffer_byte_count - (receiver->written - receiver->taken));
    size_t offset = (receiver->written - receiver->origin) % buffer_byte_count;
    size_t before_end = least(count, buffer_byte_count - offset);
    memcpy(buffer_of(receiver) + offset, bytes, before_end);
    memcpy(buffer_of(receiver), bytes + before_end, count - before_end);
    receiver->written += count;
    return count;
}

EXPORT ssize_t sendmsg(int descriptor, const struct msghdr *message, int flags) {
    spend(SYSTEM_CALL_COST);
    announce("send", "", 0);
    File *socket = file_of(descriptor);
    if (!socket) return fail(ENOTSOCK);
    while (true) {
        if (socket->error) return fail(take_error(socket));
        if (socket->kind == file_new_socket || socket->sent_ending || socket->received_ending == ending_reset) return fail(EPIPE);
        if (socket->kind == file_stream) {
            File *peer = &world->files[socket->peer];
            // Most streams then use only the first page of their buffers.
            if (peer->written == peer->taken) peer->origin = peer->written;
            size_t count = 0;
            for (const struct iovec *part = message->msg_iov; part < message->msg_iov + message->msg_iovlen; part++) {
                count += put(peer, part->iov_base, part->iov_len);
            }
            socket->lacks_room = peer->written - peer->taken == buffer_byte_count;
            if (count) transmit(socket);
            if (count || !socket->lacks_room) return count;
        }
        if (flags & MSG_DONTWAIT || !block_on(socket)) return fail(EAGAIN);
    }
}

EXPORT ssize_t send(int descriptor, const void *bytes, size_t byte_count, int flags) {
    struct iovec part = {(void *)bytes, byte_count};
    return sendmsg(descriptor, &(struct msghdr){.msg_iov = &part, .msg_iovlen = 1}, flags);
}

EXPORT ssize_t recv(int descriptor, void *bytes, size_t capacity, int flags) {
    spend(SYSTEM_CALL_COST);
    File *socket = file_of(descriptor);
    if (!socket) return fail(ENOTSOCK);
    while (socket->arrived == socket->taken) {
        if (socket->error && socket->error != EPIPE) return fail(take_error(socket));
        if (socket->kind == file_new_socket) return fail(ENOTCONN);
        if (socket->received_ending || socket->has_stopped_reading) return 0;
        if (flags & MSG_DONTWAIT || !block_on(socket)) return fail(EAGAIN);
    }
    size_t count = least(capacity, socket->arrived - socket->taken);
    size_t offset = (socket->taken - socket->origin) % buffer_byte_count;
    size_t before_end = least(count, buffer_byte_count - offset);
    memcpy(bytes, buffer_of(socket) + offset, before_end);
    memcpy((char *)bytes + before_end, buffer_of(socket), count - before_end);
    if (flags & MSG_PEEK) return count;
    socket->taken += count;
    File *peer = &world->files[socket->peer];
    if (peer->lacks_room) {
        peer->lacks_room = false;
        notify(peer);
    }
    return count;
}
