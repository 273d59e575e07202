// Replaces the facts that differ between machines or runs: randomness, ids, the processors and their use.

#include "world.h"

#include <sys/random.h>
#include <sys/resource.h>

EXPORT ssize_t getrandom(void *bytes, size_t byte_count, unsigned flags) {
    static uint64_t early_state;
    uint64_t *state = world ? &me()->random : &early_state;
    for (size_t offset = 0; offset < byte_count; offset++) ((char *)bytes)[offset] = next_random(state);
    return byte_count;
}

EXPORT int getentropy(void *bytes, size_t byte_count) { return getrandom(bytes, byte_count, 0) < 0 ? -1 : 0; }

EXPORT pid_t getpid(void) { return 100000 + my_process; }

EXPORT int gethostname(char *name, size_t capacity) {
    strncpy(name, "lockstep", capacity);
    return 0;
}

EXPORT int getrusage(__rusage_who_t subject, struct rusage *usage) {
    *usage = (struct rusage){0};
    return 0;
}

EXPORT long sysconf(int name) {
    extern long __sysconf(int);  // jemalloc asks during its start, when `dlsym` could not allocate.
    return name == _SC_NPROCESSORS_ONLN || name == _SC_NPROCESSORS_CONF ? 4 : __sysconf(name);
}

/// The background thread of jemalloc would run in real time.
EXPORT int mallctl(const char *name, void *old, size_t *old_size, void *new, size_t new_size) {
    return strcmp(name, "background_thread") == 0 ? 0 : REAL(mallctl)(name, old, old_size, new, new_size);
}
