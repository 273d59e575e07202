// Lets threads wait for modelled files: poll, epoll and eventfd.

#include "world.h"

#include <poll.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>

/// Returns the events that hold now. poll and epoll use the same bits.
static uint32_t readiness(const File *file) {
    switch (file->kind) {
    case file_listener:
    case file_epoll: return file->written > file->taken ? POLLIN : 0;
    case file_counter: return POLLOUT | (file->written ? POLLIN : 0);
    case file_connecting: return 0;
    case file_stream: break;
    default: return POLLOUT | POLLHUP | (file->error ? POLLIN | POLLERR : 0);
    }
    const File *peer = &world->files[file->peer];
    bool is_reset = file->received_ending == ending_reset, is_read = file->received_ending || file->has_stopped_reading;
    bool has_room = peer->written - peer->taken < buffer_byte_count;
    return (file->arrived > file->taken ? POLLIN : 0) | (is_read ? POLLIN | POLLRDHUP : 0)
        | (has_room || is_reset || file->sent_ending ? POLLOUT : 0)
        | (is_reset || (is_read && file->sent_ending) ? POLLHUP : 0) | (file->error ? POLLERR : 0);
}

static bool is_in(const Interest *interest, const File *epoll) {
    return interest->epoll == index_of(epoll) && interest->epoll_serial == epoll->serial;
}

static uint32_t events_of(const File *file, const Interest *interest) {
    return readiness(file) & (interest->events | POLLERR | POLLHUP);
}

static void report(File *file, Interest *interest) {
    File *epoll = &world->files[interest->epoll];
    if (!interest->epoll || !is_in(interest, epoll) || interest->is_queued || !events_of(file, interest)) return;
    interest->is_queued = true;
    enqueue(epoll, index_of(file) * COUNT(file->interests) + (interest - file->interests));
    notify(epoll);
}

void notify(File *file) {
    for (int index = 0; index < COUNT(file->interests); index++) report(file, &file->interests[index]);
    if (!file->is_awaited) return;
    file->is_awaited = false;
    wake(file->process, index_of(file));
}

static void await(File *file, Time deadline) {
    file->is_awaited = true;
    park(index_of(file), deadline);
}

bool block_on(File *file) {
    if (!file->is_blocking) return false;
    await(file, NEVER);
    return true;
}

// MARK: poll

static int poll_for(struct pollfd *requests, nfds_t count, Time limit) {
    spend(2 * MICROSECOND);
    for (Time deadline = deadline_after(limit);;) {
        int ready_count = 0;
        Key key = key_none;
        for (struct pollfd *request = requests; request < requests + count; request++) {
            File *file = file_of(request->fd);
            if (file) {
                request->revents = readiness(file) & (request->events | POLLERR | POLLHUP);
                file->is_awaited = true;
                key = key == key_none ? index_of(file) : key_any_file;
            } else {
                REAL(poll)(request, 1, 0);
            }
            ready_count += request->revents != 0;
        }
        if (ready_count || world->now >= deadline) return ready_count;
        park(key, deadline);
    }
}

EXPORT int poll(struct pollfd *requests, nfds_t count, int milliseconds) {
    return poll_for(requests, count, milliseconds * MILLISECOND);
}

EXPORT int ppoll(struct pollfd *requests, nfds_t count, const struct timespec *limit, const sigset_t *mask) {
    return poll_for(requests, count, limit ? nanoseconds_of(limit) : -1);
}

// MARK: epoll

EXPORT int epoll_create1(int flags) { return open_descriptor(new_file(file_epoll, my_process), 0); }

EXPORT int epoll_ctl(int epoll_descriptor, int operation, int descriptor, struct epoll_event *event) {
    File *epoll = file_of(epoll_descriptor), *file = file_of(descriptor);
    if (!epoll || !file) return fail(EBADF);
    Interest *found = NULL, *unused = NULL;
    for (Interest *each = file->interests; each < file->interests + COUNT(file->interests); each++) {
        if (is_in(each, epoll) && each->descriptor == descriptor) found = each;
        if (!each->epoll || !is_in(each, &world->files[each->epoll])) unused = each;
    }
    if ((operation == EPOLL_CTL_ADD) != !found) return fail(found ? EEXIST : ENOENT);
    Interest *interest = found ? found : unused;
    if (!interest) give_up("a file is in too many epoll instances");
    if (operation == EPOLL_CTL_DEL) {
        *interest = (Interest){0};
    } else {
        *interest = (Interest){index_of(epoll), descriptor, epoll->serial, event->events, event->data.u64};
        report(file, interest);
    }
    return 0;
}

static int collect(File *epoll, struct epoll_event *events, int capacity) {
    int count = 0;
    for (int64_t left = epoll->written - epoll->taken; left > 0 && count < capacity; left--) {
        int entry = dequeue(epoll);
        File *file = &world->files[entry / COUNT(file->interests)];
        Interest *interest = &file->interests[entry % COUNT(file->interests)];
        if (!is_in(interest, epoll) || !interest->is_queued) continue;
        interest->is_queued = false;
        if (!events_of(file, interest)) continue;
        events[count++] = (struct epoll_event){events_of(file, interest), {.u64 = interest->data}};
        if (!(interest->events & EPOLLET)) report(file, interest);
    }
    return count;
}

static int wait_for_events(int descriptor, struct epoll_event *events, int capacity, Time limit) {
    File *epoll = file_of(descriptor);
    if (!epoll) return fail(EBADF);
    spend(10 * MICROSECOND);
    for (Time deadline = deadline_after(limit);; await(epoll, deadline)) {
        int count = collect(epoll, events, capacity);
        if (count || world->now >= deadline) return count;
    }
}

EXPORT int epoll_wait(int epoll, struct epoll_event *events, int capacity, int milliseconds) {
    return wait_for_events(epoll, events, capacity, milliseconds * MILLISECOND);
}

EXPORT int epoll_pwait2(int epoll, struct epoll_event *events, int capacity, const struct timespec *limit,
                        const sigset_t *mask) {
    return wait_for_events(epoll, events, capacity, limit ? nanoseconds_of(limit) : -1);
}

// MARK: eventfd

EXPORT int eventfd(unsigned value, int flags) {
    File *counter = new_file(file_counter, my_process);
    counter->written = value;
    return open_descriptor(counter, flags);
}

ssize_t read_counter(File *counter, void *bytes) {
    while (!counter->written) {
        if (!block_on(counter)) return fail(EAGAIN);
    }
    memcpy(bytes, &counter->written, sizeof(eventfd_t));
    counter->written = 0;
    return sizeof(eventfd_t);
}

ssize_t write_counter(File *counter, const void *bytes) {
    eventfd_t value;
    memcpy(&value, bytes, sizeof value);
    counter->written += value;
    notify(counter);
    spend(2 * MICROSECOND);
    return sizeof value;
}

EXPORT int eventfd_read(int descriptor, eventfd_t *value) { return read(descriptor, value, sizeof *value) < 0 ? -1 : 0; }

EXPORT int eventfd_write(int descriptor, eventfd_t value) { return write(descriptor, &value, sizeof value) < 0 ? -1 : 0; }
