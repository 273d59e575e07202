// Settings of the whole process, which Swift cannot make.
#define _GNU_SOURCE
#include "CProcess.h"

#include <errno.h>
#include <sched.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "CSystem.h"

/// jemalloc reads its options here. By default it caches blocks up to 32 KiB, which can add a megabyte for each thread.
/// It would also keep freed pages for ten seconds, in an arena that other threads and the partitions do not use. So a
/// node that replaces large values, or makes them cold, would need the memory of both the old and the new ones.
const char *malloc_conf = "tcache_max:1024,dirty_decay_ms:1000";

bool apus_survives_scheduling(void) {
    if (!apus_has_call_filter()) return true;
    pid_t child = fork();
    if (child == 0) {
        prctl(PR_SET_DUMPABLE, 0);  // No core file
        cpu_set_t none;
        CPU_ZERO(&none);
        sched_setaffinity(0, sizeof none, &none);
        apus_schedule_as_batch(10, 0);
        setpriority(PRIO_PROCESS, 0, 10);
        _exit(0);
    }
    int status = 0;
    while (child > 0 && waitpid(child, &status, 0) < 0) {
        if (errno != EINTR) return false;
    }
    return child > 0 && WIFEXITED(status);
}

void apus_refuse_huge_pages(void) { prctl(PR_SET_THP_DISABLE, 1, 0, 0, 0); }

void apus_move_environment(void) {
    for (char **entry = environ; entry && *entry; entry++) {
        char *copy = strdup(*entry);
        if (copy) *entry = copy;
    }
}
