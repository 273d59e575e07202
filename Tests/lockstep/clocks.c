// The virtual clocks. All processes share the monotonic clock, and each has a wall clock of its own.

#include "world.h"

#include <sys/time.h>

Time wall_time(void) { return EPOCH + (world ? world->now + me()->clock_offset : BOOT_TIME); }

/// A reading takes time, so that a loop that waits for the clock ends.
Time read_monotonic_clock(void) {
    if (!world) return BOOT_TIME;
    if (my_process == driver) return world->now;
    spend(500);
    return world->now += 100;
}

EXPORT int clock_gettime(clockid_t clock, struct timespec *time) {
    if (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE) {
        *time = timespec_of(wall_time());
    } else if (clock == CLOCK_MONOTONIC_COARSE) {
        // jemalloc reads this clock, also while the C library holds a lock. So the thread must keep its turn.
        *time = timespec_of(world ? world->now / MILLISECOND * MILLISECOND : BOOT_TIME);
    } else {
        *time = timespec_of(read_monotonic_clock());
    }
    return 0;
}

EXPORT int timespec_get(struct timespec *time, int base) { return clock_gettime(CLOCK_REALTIME, time), base; }

EXPORT int gettimeofday(struct timeval *time, void *zone) {
    *time = (struct timeval){wall_time() / SECOND, wall_time() % SECOND / MICROSECOND};
    return 0;
}

EXPORT time_t time(time_t *copy) {
    if (copy) *copy = wall_time() / SECOND;
    return wall_time() / SECOND;
}

EXPORT int clock_nanosleep(clockid_t clock, int flags, const struct timespec *time, struct timespec *rest) {
    Time now = clock == CLOCK_REALTIME ? wall_time() : world->now;
    nap(greatest(MICROSECOND, nanoseconds_of(time) - (flags & TIMER_ABSTIME ? now : 0)));
    return 0;
}

EXPORT int nanosleep(const struct timespec *time, struct timespec *rest) {
    return clock_nanosleep(CLOCK_MONOTONIC, 0, time, rest);
}

EXPORT int usleep(useconds_t microseconds) {
    struct timespec time = timespec_of(microseconds * MICROSECOND);
    return nanosleep(&time, NULL);
}

EXPORT unsigned sleep(unsigned seconds) { return nanosleep(&(struct timespec){seconds}, NULL); }

EXPORT void lockstep_set_clock(int process, Time offset) { world->processes[process].clock_offset = offset; }
