// The state that all processes of a run share, and the functions that the files of this library offer each other.
//
// Only one thread of all processes runs at a time, so nothing here needs a lock. The process that has created the world
// is the *driver*. It runs the clients and causes the faults, through the functions whose names begin with `lockstep_`.
#pragma once

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <ucontext.h>
#include <unistd.h>

/// Marks a function that replaces one of the C library, or that the driver calls.
#define EXPORT __attribute__((visibility("default")))
/// The function that this library replaces.
#define REAL(name) ({ static typeof(&name) function; function ? function : (function = dlsym(RTLD_NEXT, #name)); })
#define COUNT(array) ((int)(sizeof(array) / sizeof *(array)))

/// Nanoseconds of the virtual monotonic clock.
typedef int64_t Time;
#define MICROSECOND ((Time)1000)
#define MILLISECOND (1000 * MICROSECOND)
#define SECOND (1000 * MILLISECOND)
#define NEVER INT64_MAX
#define BOOT_TIME (1000 * SECOND)
/// The Unix time at which the monotonic clock is 0. It is far in the past, so the time of a file shows who has set it.
#define EPOCH (1700000000 * SECOND)

enum { driver = 0, most_tasks = 1024, most_processes = 16384, most_files = 8192, most_descriptors = 4096, path_capacity = 400 };

// MARK: Threads and processes

/// The event for which a thread waits: an address in its process, the index of a `File`, or one of the constants.
typedef intptr_t Key;
enum { key_none = -1, key_any_file = -2, key_signal = -3, key_disk = -4, key_end = -5, key_cue = -6 };

/// A thread.
typedef struct {
    /// A futex, which is 1 when the thread may run.
    int has_turn;
    int process;
    pid_t real_thread;
    bool exists;
} Task;

typedef struct {
    char name[16];
    pid_t real_id;
    bool is_stopped, has_ended;
    /// Whether its output also goes to the merged log.
    bool is_logged;
    int pending_signal;
    /// A factor for the time that its calls take.
    int slowness;
    Time clock_offset;
    uint64_t random;
} Process;

// MARK: Sockets, epoll and eventfd

typedef struct {
    uint32_t host;
    uint16_t port;
} Address;

typedef enum { file_unused, file_new_socket, file_listener, file_connecting, file_stream, file_epoll, file_counter } Kind;
typedef enum { ending_none, ending_finished, ending_reset } Ending;

/// The entry of a file in an epoll instance.
typedef struct {
    int epoll, descriptor;
    uint32_t epoll_serial, events;
    uint64_t data;
    bool is_queued;
} Interest;

enum { buffer_byte_count = 256 << 10 };

/// An object of the kernel that the library models. Index 0 stands for no file.
typedef struct {
    Kind kind;
    /// Differs for each use of this entry.
    uint32_t serial;
    int process, descriptor_count;
    bool is_blocking, is_awaited;
    Interest interests[4];
    /// Positions in its buffer, which is a ring: of bytes in a stream, and of indexes of files in a listener or an epoll.
    /// Bytes beyond `arrived` are still on their way. A counter has its value in `written`.
    int64_t written, arrived, taken;
    /// The position at which the buffer of a stream begins.
    int64_t origin;

    Address local, remote;
    int peer, error;
    /// How this side has ended the stream, and what it has heard of the other side.
    Ending sent_ending, received_ending;
    bool is_closed, is_in_process, resets_at_close, lacks_room, has_stopped_reading;
    /// The pause before the next retransmission; 0 if none is due.
    Time backoff;
} File;

/// Tells the peer of a stream how far the sender has come. So a later packet makes up for lost ones.
typedef struct {
    Time time;
    int sender;
    uint32_t serial;
    int64_t position;
    Ending ending;
    bool is_retransmission;
} Packet;

// MARK: Faults

/// Delays the packets between two hosts. A host or port of 0 fits all, and the delay NEVER drops the packets.
typedef struct {
    bool exists;
    uint32_t source, target;
    uint16_t port;
    Time delay;
} LinkFault;

enum { disk_open = 1, disk_read = 2, disk_write = 4, disk_sync = 8, disk_rename = 16 };

/// Delays some calls for the files whose paths begin with `prefix`. With the delay NEVER, they hang.
typedef struct {
    bool exists;
    char prefix[200];
    int calls;
    Time delay;
    /// Negative if the disk is not full.
    int64_t free_byte_count;
} DiskFault;

/// An event for which the driver waits.
typedef struct {
    char pattern[200];
    /// The number of fitting events that are still missing.
    int countdown;
    bool exists;
    int process;
} Cue;

typedef struct {
    // The supervisor reads these three fields.
    uint64_t switch_count;
    pid_t running_process, running_thread;

    pid_t supervisor;
    /// The servers and tools have files only in this folder. Empty if they may use all folders.
    char folder[path_capacity];
    Time now;
    uint64_t random, fingerprint;
    /// A thread that has passed its turn for good, and may not have ended yet.
    pid_t leaving_process, leaving_thread;

    int task_count, process_count, file_count, packet_count;
    /// When each task runs next, and the event that would wake it earlier.
    Time due[most_tasks];
    Key keys[most_tasks];
    Task tasks[most_tasks];
    Process processes[most_processes];

    uint32_t last_serial;
    uint16_t last_port;
    Time latency;
    File files[most_files];
    /// A heap with the earliest packet first.
    Packet packets[1 << 16];

    int link_fault_count;
    LinkFault link_faults[512];
    DiskFault disk_faults[32];
    Cue cues[8];
    _Alignas(4096) char buffers[most_files][buffer_byte_count];
} World;

/// NULL until the constructor of the library has run.
extern World *world;
extern int my_process;
extern __thread int my_task __attribute__((tls_model("initial-exec")));

static inline Process *me(void) { return &world->processes[my_process]; }
static inline int64_t least(int64_t left, int64_t right) { return left < right ? left : right; }
static inline int64_t greatest(int64_t left, int64_t right) { return left > right ? left : right; }
static inline int fail(int error) { return errno = error, -1; }
static inline Time nanoseconds_of(const struct timespec *time) { return time->tv_sec * SECOND + time->tv_nsec; }
static inline struct timespec timespec_of(Time time) { return (struct timespec){time / SECOND, time % SECOND}; }
/// A negative duration means no limit.
static inline Time deadline_after(Time duration) {
    return duration < 0 || duration > NEVER - world->now ? NEVER : world->now + duration;
}

/// Calls the kernel, and returns a negative error number on failure.
static inline long kernel(long number, long a, long b, long c, long d, long e, long f) {
    register long r10 __asm__("r10") = d, r8 __asm__("r8") = e, r9 __asm__("r9") = f;
    __asm__ volatile("syscall" : "+a"(number) : "D"(a), "S"(b), "d"(c), "r"(r10), "r"(r8), "r"(r9) : "rcx", "r11", "memory");
    return number;
}

// scheduler.c

uint64_t next_random(uint64_t *state);
/// Returns a number in 0..<bound from the seed of the world.
int64_t draw(int64_t bound);
int add_task(int process);
void remove_task(int task);
void await_turn(void);
/// Lets another thread run. Returns false if this thread is the next one again.
bool pass_turn(void);
/// Waits for an event or a time. It may return earlier, so the caller must check its condition again.
void park(Key key, Time deadline);
void nap(Time duration);
void wake(int process, Key key);
/// Charges this thread for a call, which may let others run. The driver takes no time.
void spend(Time cost);
/// Ends the run because of a limit of this library.
_Noreturn void give_up(const char *reason);

// clocks.c

Time wall_time(void);
Time read_monotonic_clock(void);

// ticks.c

/// Carries out RDTSC or RDTSCP. Returns false for any other instruction.
bool emulate_tick_counter(greg_t *registers);

// signals.c

void catch_signals(void);

// processes.c

/// Tells the others that this process ends, and passes the turn for good.
void leave_world(void);

// descriptors.c

static inline int index_of(const File *file) { return file - world->files; }
static inline char *buffer_of(const File *file) { return world->buffers[index_of(file)]; }
/// Returns NULL for a descriptor of the real kernel.
File *file_of(int descriptor);
File *new_file(Kind kind, int process);
/// Returns a new descriptor. The flags are those of `socket`.
int open_descriptor(File *file, int flags);
void close_files_of(int process, bool resets);
void enqueue(File *queue, int index);
int dequeue(File *queue);

// polling.c

/// Tells epoll and the waiting threads that the file may have become ready.
void notify(File *file);
/// Returns false at once if the file does not block.
bool block_on(File *file);
ssize_t read_counter(File *counter, void *bytes);
ssize_t write_counter(File *counter, const void *bytes);

// network.c

void transmit(File *sender);
Time next_packet_time(void);
void deliver_next_packet(void);
void close_socket(File *socket);

// disks.c

void forget_path(int descriptor);
/// Applies the faults of the disk. Returns how many bytes fit, or -1 if the disk is full.
ssize_t admit_write(int descriptor, size_t byte_count);
void admit_read(int descriptor);

// events.c

/// Reports that this process has just done something. The driver may wait for it.
void announce(const char *verb, const char *text, size_t byte_count);
void log_output(const char *bytes, size_t byte_count);
