// A disk that loses what was not synced, and that fails on request. `disk.py` loads it into a server (LD_PRELOAD).
//
// It notes what a loss of power would leave: the size of each file at its last fsync, and the entries of each folder at the
// folder's last fsync. `disk.py` restores that state after a kill. The real disk is not synced, because that takes long on
// a busy machine.
//
// Environment: DISK_FOLDER is the folder that is watched. DISK_STATE is a folder with these files:
//   control  struct Control, shared with the test
//   synced   the notes, one per line: "file INODE SIZE", "lost INODE 0", "folder INODE" and its "entry INODE NAME"
//   held/    links to removed files. A removal may not be on the disk yet, and an inode must not be used again

#define _GNU_SOURCE
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

struct Control {
    /// The number of intercepted calls on watched files so far.
    _Atomic int calls;
    /// The calls numbered `first` to `last` fail with `error`; none if `first` is 0.
    int first, last;
    int error;
    /// Whether a write stores only half of its bytes.
    int writesAreShort;
};

enum { descriptorLimit = 65536 };

static struct Control *control;
static const char *watched, *state;
static int notes = -1;
/// Whether a descriptor belongs to a watched file.
static _Atomic char isWatched[descriptorLimit];

/// The function of the C library, and not that of this file or of lockstep, which changes the inode numbers.
#define REAL(name) ({ static typeof(&name) function; function ? function : (function = dlsym(RTLD_NEXT, #name)); })

__attribute__((constructor)) static void begin(void) {
    char path[PATH_MAX];
    watched = getenv("DISK_FOLDER");
    state = getenv("DISK_STATE");
    if (!watched || !state) return;
    // The server writes its title over the environment.
    watched = strdup(watched);
    state = strdup(state);
    snprintf(path, sizeof path, "%s/control", state);
    int file = REAL(open)(path, O_RDWR | O_CLOEXEC);
    control = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    close(file);
    snprintf(path, sizeof path, "%s/synced", state);
    notes = REAL(open)(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0644);
    if (control == MAP_FAILED || notes < 0) abort();
}

static int watches(const char *path) {
    char folder[PATH_MAX];
    if (control && *path != '/' && getcwd(folder, sizeof folder)) path = folder;
    return control && strncmp(path, watched, strlen(watched)) == 0;
}

static int watchesFile(int file) {
    return control && file >= 0 && file < descriptorLimit && isWatched[file];
}

/// Counts a call. Returns 0, or the number of this failure if the call must fail.
static int fails(void) {
    int number = atomic_fetch_add(&control->calls, 1) + 1;
    if (control->first == 0 || number < control->first || number > control->last) return 0;
    errno = control->error;
    return number - control->first + 1;
}

static void note(const char *text, size_t length) {
    if (REAL(write)(notes, text, length) != (ssize_t)length) abort();
}

static void noteFile(const char *what, unsigned long inode, long size) {
    char line[100];
    note(line, snprintf(line, sizeof line, "%s %lu %ld\n", what, inode, size));
}

/// The inode numbers have a fixed width, because a run in lockstep repeats only if its allocations have the same sizes.
static void noteFolder(int file, unsigned long inode) {
    char *text;
    size_t length;
    FILE *lines = open_memstream(&text, &length);
    fprintf(lines, "folder %020lu\n", inode);
    DIR *folder = fdopendir(REAL(openat)(file, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    for (struct dirent *entry; (entry = readdir(folder));) {
        if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0) continue;
        fprintf(lines, "entry %020lu %s\n", (unsigned long)entry->d_ino, entry->d_name);
    }
    closedir(folder);
    fclose(lines);
    note(text, length);
    free(text);
}

/// Creates a hard link in `held/` to a file that is about to be removed or replaced.
static void hold(const char *path) {
    struct stat status;
    char link_[PATH_MAX];
    if (REAL(lstat)(path, &status) != 0 || !S_ISREG(status.st_mode)) return;
    snprintf(link_, sizeof link_, "%s/held/%lu", state, (unsigned long)status.st_ino);
    REAL(link)(path, link_);
}

/// The time that a sync takes, in microseconds.
static const int syncDuration = 300;

int fsync(int file) {
    struct stat status;
    if (!watchesFile(file)) return REAL(fsync)(file);
    REAL(fstat)(file, &status);
    if (fails()) {
        // The kernel may drop what it could not write, and report success next time.
        if (S_ISREG(status.st_mode)) noteFile("lost", status.st_ino, 0);
        return -1;
    }
    usleep(syncDuration);
    if (S_ISDIR(status.st_mode)) noteFolder(file, status.st_ino);
    else noteFile("file", status.st_ino, status.st_size);
    return 0;
}

int fdatasync(int file) { return fsync(file); }

int open(const char *path, int flags, ...) {
    va_list arguments;
    va_start(arguments, flags);
    mode_t mode = flags & O_CREAT ? va_arg(arguments, mode_t) : 0;
    va_end(arguments);
    if (!watches(path)) return REAL(open)(path, flags, mode);
    if (fails()) return -1;
    int file = REAL(open)(path, flags, mode);
    if (file < 0 || file >= descriptorLimit) return file;
    isWatched[file] = 1;
    struct stat status;
    if (flags & O_TRUNC && REAL(fstat)(file, &status) == 0) noteFile("file", status.st_ino, 0);
    return file;
}

int open64(const char *path, int flags, ...) __attribute__((alias("open")));

int close(int file) {
    if (file >= 0 && file < descriptorLimit) isWatched[file] = 0;
    return REAL(close)(file);
}

ssize_t write(int file, const void *bytes, size_t count) {
    if (!watchesFile(file)) return REAL(write)(file, bytes, count);
    int failure = fails();
    // A disk becomes full in the middle of a write.
    int isLastWrite = failure == 1 && control->error == ENOSPC && control->last > control->first;
    if (failure && !isLastWrite) return -1;
    return REAL(write)(file, bytes, (isLastWrite || control->writesAreShort) && count > 1 ? count / 2 : count);
}

int ftruncate(int file, off_t size) {
    return watchesFile(file) && fails() ? -1 : REAL(ftruncate)(file, size);
}

int truncate(const char *path, off_t size) {
    return watches(path) && fails() ? -1 : REAL(truncate)(path, size);
}

int ftruncate64(int file, off_t size) __attribute__((alias("ftruncate")));
int truncate64(const char *path, off_t size) __attribute__((alias("truncate")));

int rename(const char *path, const char *name) {
    if (watches(name)) {
        if (fails()) return -1;
        hold(name);
    }
    return REAL(rename)(path, name);
}

int link(const char *path, const char *name) {
    return watches(name) && fails() ? -1 : REAL(link)(path, name);
}

int mkdir(const char *path, mode_t mode) {
    return watches(path) && fails() ? -1 : REAL(mkdir)(path, mode);
}

int unlink(const char *path) {
    if (watches(path)) {
        if (fails()) return -1;
        hold(path);
    }
    return REAL(unlink)(path);
}
