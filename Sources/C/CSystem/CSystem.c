// Wrappers for glibc and jemalloc: sockets, threads, syslog and allocator controls. Swift cannot call some of these
// functions, because they are variadic or need `_GNU_SOURCE`.
#define _GNU_SOURCE
#include "CSystem.h"

#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <stdbool.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <syslog.h>
#include <unistd.h>

bool apus_schedule_as_batch(int nice, uint64_t slice_nanoseconds) {
    // This is `struct sched_attr`, which glibc declares only since 2.41.
    struct {
        uint32_t size, policy;
        uint64_t flags;
        int32_t nice, priority;
        uint64_t runtime, deadline, period;
    } attributes = {.size = sizeof attributes, .policy = SCHED_BATCH, .nice = nice, .runtime = slice_nanoseconds};
    return syscall(SYS_sched_setattr, 0, &attributes, 0) == 0;
}

bool apus_has_call_filter(void) { return prctl(PR_GET_SECCOMP) > 0; }

void apus_start_writeback(int file) { sync_file_range(file, 0, 0, SYNC_FILE_RANGE_WRITE); }

int apus_accept(int listener) { return accept4(listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC); }

void apus_name_thread(const char *name) { pthread_setname_np(pthread_self(), name); }

bool apus_bind_thread(const int *processors, size_t count) {
    cpu_set_t set;
    CPU_ZERO(&set);
    for (size_t index = 0; index < count; index++) CPU_SET(processors[index], &set);
    return sched_setaffinity(0, sizeof set, &set) == 0;
}

void apus_open_syslog(const char *name, int facility) { openlog(strdup(name), LOG_PID | LOG_NDELAY, facility << 3); }

void apus_syslog(int severity, const char *message) { syslog(severity, "%s", message); }

void apus_refresh_allocator_statistics(void) {
    uint64_t epoch = 1;
    size_t size = sizeof epoch;
    mallctl("epoch", &epoch, &size, &epoch, size);
}

int apus_allocator_figure(const char *name, size_t *figure) {
    size_t size = sizeof *figure;
    return mallctl(name, figure, &size, NULL, 0);
}

size_t apus_allocator_statistic(const char *name) {
    size_t value = 0;
    return apus_allocator_figure(name, &value) == 0 ? value : 0;
}

size_t apus_allocated_bytes(void) {
    apus_refresh_allocator_statistics();
    size_t allocated = apus_allocator_statistic("stats.allocated");
    size_t cached = apus_allocator_statistic("stats.arenas.4096.tcache_bytes");
    return allocated > cached ? allocated - cached : 0;
}

int apus_allocator_act(const char *name) { return mallctl(name, NULL, NULL, NULL, 0); }

void apus_purge_allocator(void) {
    // jemalloc skips an arena that its background thread is purging. So that thread is stopped first.
    bool has_thread = false, off = false;
    size_t size = sizeof has_thread;
    mallctl("background_thread", &has_thread, &size, &off, size);
    mallctl("arena.4096.purge", NULL, NULL, NULL, 0);
    if (has_thread) apus_allocate_in_background(true);
}

void apus_allocate_in_background(bool wanted) {
#if defined(__has_feature)
#if __has_feature(thread_sanitizer)
    return;  // ThreadSanitizer only knows threads that the program itself starts.
#endif
#endif
    mallctl("background_thread", NULL, NULL, &wanted, sizeof wanted);
}

bool apus_contains(const void *bytes, size_t count, const void *part, size_t part_count) {
    return memmem(bytes, count, part, part_count) != NULL;
}

bool apus_bypass_page_cache(int file) { return fcntl(file, F_SETFL, O_DIRECT) == 0; }
