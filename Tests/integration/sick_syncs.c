// Lets the syncs of the archive's spool hang or fail (LD_PRELOAD). All other calls and files work as usual.
//
// Environment: SICK_SYNCS is a folder. These files in it control the syncs:
//   hang  a sync waits while this file exists, and creates the file `hanging`
//   fail  the next sync of a piece of the log removes this file, and fails

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int controls = -1;

__attribute__((constructor)) static void begin(void) {
    const char *folder = getenv("SICK_SYNCS");
    if (folder) controls = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

static int syncWith(const char *function, int file) {
    char link[64], path[PATH_MAX] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    if (readlink(link, path, sizeof path - 1) > 0 && strstr(path, "/archive-spool")) {
        while (faccessat(controls, "hang", F_OK, 0) == 0) {
            close(openat(controls, "hanging", O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
            usleep(10000);
        }
        if (strstr(path, "/open+") && unlinkat(controls, "fail", 0) == 0) {
            errno = EIO;
            return -1;
        }
    }
    return ((int (*)(int))dlsym(RTLD_NEXT, function))(file);
}

int fsync(int file) { return syncWith("fsync", file); }

int fdatasync(int file) { return syncWith("fdatasync", file); }
