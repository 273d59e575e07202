// Makes the disks of the servers and tools slow, hung or full, and gives their files virtual times.
//
// The files themselves are real, and lie in the folder of the run. ../crash/disk.c, which is loaded behind this library,
// notes what was synced.

#include "world.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/time.h>

enum { block_byte_count = 4096 };

typedef struct {
    /// The absolute path at which it was opened; empty for other descriptors.
    char path[path_capacity];
    /// When it was written last; 0 if the file has that time already.
    Time written_at;
} OpenFile;

static OpenFile open_files[most_descriptors];

static bool is_modelled(void) { return world && my_process != driver; }

static OpenFile *open_file(int descriptor) {
    return descriptor >= 0 && descriptor < most_descriptors && *open_files[descriptor].path ? &open_files[descriptor] : NULL;
}

static const char *absolute(const char *path, char room[path_capacity]) {
    if (*path == '/' || !getcwd(room, path_capacity)) return path;
    size_t length = strlen(room);
    snprintf(room + length, path_capacity - length, "/%s", path);
    return room;
}

// MARK: The folder of the run

static bool lies_in(const char *folder, const char *path) {
    size_t length = strlen(folder);
    return strncmp(path, folder, length) == 0 && (path[length] == '/' || !path[length]);
}

/// Other programs and earlier runs leave files and locks outside the folder of the run, so these paths count as absent.
static bool is_hidden(const char *given_path) {
    if (!is_modelled()) return false;
    char room[path_capacity];
    const char *path = absolute(given_path, room);
    if (lies_in("/proc", path) || lies_in("/sys", path)) return true;
    return *given_path && !lies_in(world->folder, path) && strcmp(path, "/dev/null") != 0;
}

/// Ends the process before it changes a hidden path. An error number could pass for a fault of the disk.
static void require_own(const char *path) {
    if (!is_hidden(path)) return;
    char reason[path_capacity + 60];
    snprintf(reason, sizeof reason, "%s lies outside the folder of the run", path);
    give_up(reason);
}

// MARK: Faults

static bool covers(const DiskFault *fault, const char *path) {
    return fault->exists && strncmp(path, fault->prefix, strlen(fault->prefix)) == 0;
}

static Time added_delay(const char *path, int call) {
    Time delay = 0;
    for (DiskFault *fault = world->disk_faults; fault < world->disk_faults + COUNT(world->disk_faults); fault++) {
        if (covers(fault, path) && fault->calls & call) delay = greatest(delay, fault->delay);
    }
    return delay;
}

static DiskFault *full_disk(const char *path) {
    for (DiskFault *fault = world->disk_faults; fault < world->disk_faults + COUNT(world->disk_faults); fault++) {
        if (covers(fault, path) && fault->free_byte_count >= 0) return fault;
    }
    return NULL;
}

/// Waits as long as the disk needs for a call. The driver can act on the event before the call has any effect.
static void use_disk(int call, const char *verb, const char *given_path) {
    if (!is_modelled()) return;
    char room[path_capacity];
    const char *path = absolute(given_path, room);
    announce(verb, path, strlen(path));
    Time delay;
    while ((delay = added_delay(path, call)) == NEVER) park(key_disk, NEVER);
    if (delay) delay = delay / 2 + draw(delay);
    if (call == disk_sync) delay += 100 * MICROSECOND + draw(2 * MILLISECOND);
    if (delay) nap(delay);
    else spend(10 * MICROSECOND);
}

EXPORT int lockstep_add_disk_fault(const char *prefix, int calls, Time delay, int64_t free_byte_count) {
    int index = 0;
    while (index < COUNT(world->disk_faults) && world->disk_faults[index].exists) index++;
    if (index == COUNT(world->disk_faults)) give_up("there are too many faults of disks");
    DiskFault *fault = &world->disk_faults[index];
    *fault = (DiskFault){.exists = true, .calls = calls, .delay = delay, .free_byte_count = free_byte_count};
    snprintf(fault->prefix, sizeof fault->prefix, "%s", prefix);
    return index;
}

EXPORT void lockstep_remove_disk_fault(int index) {
    world->disk_faults[index].exists = false;
    for (int task = 0; task < world->task_count; task++) {
        if (world->keys[task] == key_disk) wake(world->tasks[task].process, key_disk);
    }
}

// MARK: Contents

EXPORT int open(const char *path, int flags, ...) {
    va_list arguments;
    va_start(arguments, flags);
    mode_t mode = flags & O_CREAT ? va_arg(arguments, mode_t) : 0;
    va_end(arguments);

    if (!is_modelled()) return REAL(open)(path, flags, mode);
    if (flags & O_CREAT) require_own(path);
    if (is_hidden(path)) return fail(ENOENT);
    use_disk(disk_open, "open", path);
    int descriptor = REAL(open)(path, flags, mode);
    if (descriptor < 0 || descriptor >= most_descriptors) return descriptor;
    char room[path_capacity];
    snprintf(open_files[descriptor].path, path_capacity, "%s", absolute(path, room));
    open_files[descriptor].written_at = flags & (O_TRUNC | O_EXCL) ? wall_time() : 0;
    return descriptor;
}

void admit_read(int descriptor) {
    if (open_file(descriptor)) use_disk(disk_read, "read", open_files[descriptor].path);
}

ssize_t admit_write(int descriptor, size_t byte_count) {
    OpenFile *file = open_file(descriptor);
    if (!file || !byte_count) return byte_count;
    use_disk(disk_write, "write", file->path);
    file->written_at = wall_time();
    DiskFault *fault = full_disk(file->path);
    if (!fault) return byte_count;
    if (!fault->free_byte_count) return fail(ENOSPC);
    byte_count = least(byte_count, fault->free_byte_count);
    fault->free_byte_count -= byte_count;
    return byte_count;
}

EXPORT ssize_t pread(int descriptor, void *bytes, size_t capacity, off_t offset) {
    admit_read(descriptor);
    return REAL(pread)(descriptor, bytes, capacity, offset);
}

EXPORT ssize_t pwrite(int descriptor, const void *bytes, size_t byte_count, off_t offset) {
    ssize_t fitting_count = admit_write(descriptor, byte_count);
    return fitting_count < 0 ? -1 : REAL(pwrite)(descriptor, bytes, fitting_count, offset);
}

static void store_time(int descriptor) {
    OpenFile *file = open_file(descriptor);
    if (!file || !file->written_at) return;
    struct timespec time = timespec_of(file->written_at);
    futimens(descriptor, (struct timespec[]){time, time});
}

EXPORT int fsync(int descriptor) {
    if (open_file(descriptor)) use_disk(disk_sync, "sync", open_files[descriptor].path);
    store_time(descriptor);
    return REAL(fsync)(descriptor);
}

EXPORT int fdatasync(int descriptor) { return fsync(descriptor); }

EXPORT int futimens(int descriptor, const struct timespec times[2]) {
    if (open_file(descriptor)) open_files[descriptor].written_at = 0;
    return REAL(futimens)(descriptor, times);
}

void forget_path(int descriptor) {
    if (!open_file(descriptor)) return;
    store_time(descriptor);
    *open_files[descriptor].path = 0;
}

// MARK: Names

EXPORT DIR *opendir(const char *path) { return is_hidden(path) ? (errno = ENOENT, NULL) : REAL(opendir)(path); }

EXPORT int mkdir(const char *path, mode_t mode) {
    require_own(path);
    return REAL(mkdir)(path, mode);
}

EXPORT int rename(const char *path, const char *new_path) {
    require_own(path);
    require_own(new_path);
    use_disk(disk_rename, "rename", new_path);
    return REAL(rename)(path, new_path);
}

EXPORT int link(const char *path, const char *new_path) {
    require_own(path);
    require_own(new_path);
    use_disk(disk_rename, "link", new_path);
    return REAL(link)(path, new_path);
}

EXPORT int unlink(const char *path) {
    require_own(path);
    use_disk(disk_rename, "unlink", path);
    return REAL(unlink)(path);
}

EXPORT int utimes(const char *path, const struct timeval times[2]) {
    struct timeval now;
    gettimeofday(&now, NULL);
    return REAL(utimes)(path, times ? times : (struct timeval[]){now, now});
}

/// Hides the place of the program, which differs between checkouts.
EXPORT ssize_t readlink(const char *path, char *room, size_t capacity) {
    return is_modelled() && strcmp(path, "/proc/self/exe") == 0 ? fail(ENOENT) : REAL(readlink)(path, room, capacity);
}

// MARK: Facts

/// Replaces the real times and the inode number in the result of `stat`.
static int hide_machine(int result, struct stat *status) {
    if (result != 0 || !is_modelled()) return result;
    // The kernel has set this time, after a write that is not synced or closed yet.
    if (nanoseconds_of(&status->st_mtim) > EPOCH + 400 * 86400 * SECOND) status->st_mtim = timespec_of(wall_time());
    status->st_atim = status->st_ctim = timespec_of(EPOCH);
    // A node writes this number as text, so it must always have the same number of digits. The length of a text moves
    // later blocks of the heap, and the order of a Swift dictionary depends on its address.
    const ino_t least_inode = 1000000000000000000;
    status->st_ino = least_inode + status->st_ino % least_inode;
    return 0;
}

EXPORT int stat(const char *path, struct stat *status) { return hide_machine(REAL(stat)(path, status), status); }

EXPORT int lstat(const char *path, struct stat *status) { return hide_machine(REAL(lstat)(path, status), status); }

EXPORT int fstat(int descriptor, struct stat *status) { return hide_machine(REAL(fstat)(descriptor, status), status); }

EXPORT int statvfs(const char *path, struct statvfs *status) {
    if (REAL(statvfs)(path, status) != 0) return -1;
    char room[path_capacity];
    DiskFault *fault = full_disk(absolute(path, room));
    status->f_bsize = status->f_frsize = block_byte_count;
    status->f_blocks = 1 << 24;
    status->f_bfree = status->f_bavail = fault ? fault->free_byte_count / block_byte_count : status->f_blocks / 2;
    return 0;
}
