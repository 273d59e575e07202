// The descriptors of modelled files, and the calls that apply to real files as well.
//
// Each descriptor of a modelled file is also open in the kernel, as /dev/null, so that no other file gets its number.

#include "world.h"

#include <fcntl.h>
#include <stdarg.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

static int files_by_descriptor[most_descriptors];

File *file_of(int descriptor) {
    bool is_modelled = descriptor >= 0 && descriptor < most_descriptors && files_by_descriptor[descriptor];
    return is_modelled ? &world->files[files_by_descriptor[descriptor]] : NULL;
}

File *new_file(Kind kind, int process) {
    int index = 1;
    while (index < world->file_count && world->files[index].kind != file_unused) index++;
    if (index == most_files) give_up("there are too many sockets");
    world->file_count = greatest(world->file_count, index + 1);
    world->files[index] = (File){.kind = kind, .serial = ++world->last_serial, .process = process};
    return &world->files[index];
}

static int attach(int descriptor, File *file) {
    if (descriptor < 0 || descriptor >= most_descriptors) give_up("a process has too many descriptors");
    files_by_descriptor[descriptor] = index_of(file);
    file->descriptor_count++;
    return descriptor;
}

int open_descriptor(File *file, int flags) {
    file->is_blocking = !(flags & SOCK_NONBLOCK);
    return attach(kernel(SYS_open, (long)"/dev/null", O_RDWR | O_CLOEXEC, 0, 0, 0, 0), file);
}

static void close_file(File *file) {
    file->descriptor_count = 0;
    memset(file->interests, 0, sizeof file->interests);
    if (file->kind == file_epoll || file->kind == file_counter) *file = (File){.kind = file_unused};
    else close_socket(file);
}

void close_files_of(int process, bool resets) {
    for (File *file = world->files; file < world->files + world->file_count; file++) {
        if (file->kind == file_unused || file->process != process || !file->descriptor_count) continue;
        file->resets_at_close |= resets;
        close_file(file);
    }
}

// MARK: Queues

enum { queue_capacity = buffer_byte_count / sizeof(int) };

void enqueue(File *queue, int index) {
    if (queue->written == queue->taken) queue->written = queue->taken = 0;
    if (queue->written - queue->taken == queue_capacity) give_up("a listener or an epoll has too many events");
    ((int *)buffer_of(queue))[queue->written++ % queue_capacity] = index;
}

int dequeue(File *queue) { return ((int *)buffer_of(queue))[queue->taken++ % queue_capacity]; }

// MARK: Calls

EXPORT int close(int descriptor) {
    File *file = file_of(descriptor);
    if (file) {
        files_by_descriptor[descriptor] = 0;
        if (--file->descriptor_count == 0) close_file(file);
    } else {
        forget_path(descriptor);
    }
    return REAL(close)(descriptor);
}

EXPORT ssize_t read(int descriptor, void *bytes, size_t capacity) {
    File *file = file_of(descriptor);
    if (file) return file->kind == file_counter ? read_counter(file, bytes) : recv(descriptor, bytes, capacity, 0);
    admit_read(descriptor);
    return REAL(read)(descriptor, bytes, capacity);
}

EXPORT ssize_t write(int descriptor, const void *bytes, size_t byte_count) {
    File *file = file_of(descriptor);
    if (file) return file->kind == file_counter ? write_counter(file, bytes) : send(descriptor, bytes, byte_count, 0);
    ssize_t fitting_count = admit_write(descriptor, byte_count);
    if (fitting_count < 0) return -1;
    ssize_t result = REAL(write)(descriptor, bytes, fitting_count);
    if (world && (descriptor == STDOUT_FILENO || descriptor == STDERR_FILENO)) log_output(bytes, byte_count);
    return result;
}

EXPORT int fcntl(int descriptor, int command, ...) {
    va_list arguments;
    va_start(arguments, command);
    long argument = va_arg(arguments, long);
    va_end(arguments);

    File *file = file_of(descriptor);
    // Only some file systems have direct I/O, and it would wait for the real disk.
    if (command == F_SETFL) argument &= ~O_DIRECT;
    if (file && command == F_SETFL) file->is_blocking = !(argument & O_NONBLOCK);
    if (file && command == F_GETFL) return O_RDWR | (file->is_blocking ? 0 : O_NONBLOCK);
    int result = REAL(fcntl)(descriptor, command, argument);
    return file && (command == F_DUPFD || command == F_DUPFD_CLOEXEC) ? attach(result, file) : result;
}

EXPORT int fcntl64(int descriptor, int command, ...) __attribute__((alias("fcntl")));

EXPORT int ioctl(int descriptor, unsigned long request, ...) {
    va_list arguments;
    va_start(arguments, request);
    int *argument = va_arg(arguments, int *);
    va_end(arguments);

    File *file = file_of(descriptor);
    if (!file || request != FIONBIO) return REAL(ioctl)(descriptor, request, argument);
    file->is_blocking = !*argument;
    return 0;
}
