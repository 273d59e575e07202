// Lets some calls to the disk hang or fail for some files (LD_PRELOAD).
//
// Environment: SICK_DISK is a file. While it exists, it has three words:
//   hang or full; the call: write, sync, open, rename or any; and a part of the path

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static const char *control;

/// The server's title overwrites the environment.
__attribute__((constructor)) static void begin(void) {
    if (getenv("SICK_DISK")) control = strdup(getenv("SICK_DISK"));
}

/// Waits while the call hangs. Returns whether it must fail.
static int fails(const char *call, const char *path) {
    for (;; usleep(10000)) {
        char text[300] = "", kind[16], wanted[16], part[256];
        int file = control ? syscall(SYS_openat, AT_FDCWD, control, O_RDONLY | O_CLOEXEC) : -1;
        if (file < 0) return 0;
        ssize_t count = read(file, text, sizeof text - 1);
        close(file);
        if (count <= 0 || sscanf(text, "%15s %15s %255s", kind, wanted, part) != 3) return 0;
        if ((strcmp(wanted, "any") && strcmp(wanted, call)) || !strstr(path, part)) return 0;
        if (strcmp(kind, "hang")) return errno = ENOSPC;
    }
}

static int failsOn(const char *call, int file) {
    char link[64], path[PATH_MAX] = "";
    if (file <= STDERR_FILENO || !control || access(control, F_OK)) return 0;
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    return readlink(link, path, sizeof path - 1) > 0 && path[0] == '/' && fails(call, path);
}

ssize_t write(int file, const void *bytes, size_t count) {
    return failsOn("write", file) ? -1 : syscall(SYS_write, file, bytes, count);
}

ssize_t pwrite(int file, const void *bytes, size_t count, off_t offset) {
    return failsOn("write", file) ? -1 : syscall(SYS_pwrite64, file, bytes, count, offset);
}

int fsync(int file) { return failsOn("sync", file) ? -1 : syscall(SYS_fsync, file); }

int fdatasync(int file) { return failsOn("sync", file) ? -1 : syscall(SYS_fdatasync, file); }

int rename(const char *from, const char *to) {
    return fails("rename", to) ? -1 : syscall(SYS_renameat2, AT_FDCWD, from, AT_FDCWD, to, 0);
}

int open(const char *path, int flags, ...) {
    va_list arguments;
    va_start(arguments, flags);
    int mode = flags & O_CREAT ? va_arg(arguments, int) : 0;
    va_end(arguments);
    return flags & O_CREAT && fails("open", path) ? -1 : syscall(SYS_openat, AT_FDCWD, path, flags, mode);
}
