// The C functions that the server needs: processor instructions, jemalloc, LZ4, xxHash, and some system calls.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <jemalloc/jemalloc.h>
#include <lz4.h>
#define XXH_STATIC_LINKING_ONLY  // Declares the fields of a state, so that it needs no allocation.
#include <xxhash.h>

/// Prefetches the cache line at `address`. Any address is allowed.
static inline void apus_prefetch(const void *address) { __builtin_prefetch(address); }

/// Whether `memmem` finds the part. Swift does not import that function.
bool apus_contains(const void *bytes, size_t count, const void *part, size_t part_count);

/// Tells the processor that this thread is waiting for a write by another one.
static inline void apus_pause(void) {
#if defined(__x86_64__)
    __builtin_ia32_pause();
#elif defined(__aarch64__)
    __asm__ volatile("yield");
#endif
}

/// The processor's tick counter. Its frequency must be measured.
static inline uint64_t apus_ticks(void) {
#if defined(__x86_64__)
    return __builtin_ia32_rdtsc();
#elif defined(__aarch64__)
    uint64_t ticks;
    __asm__ volatile("mrs %0, cntvct_el0" : "=r"(ticks));
    return ticks;
#else
#error "no cycle counter known for this processor"
#endif
}

/// Allocates `byteCount` > 0 bytes with jemalloc, or returns NULL. The block must be freed with `apus_free`.
static inline void *apus_allocate(size_t byteCount) { return mallocx(byteCount, 0); }

/// Resizes a block to `byteCount` > 0 bytes and returns its address, which may be new, or NULL.
static inline void *apus_reallocate(void *block, size_t byteCount) { return rallocx(block, byteCount, 0); }

/// Resizes a block to `byteCount` > 0 bytes, unless it would have to move. Returns whether it did.
static inline bool apus_resize_in_place(void *block, size_t byteCount) {
    return xallocx(block, byteCount, 0, 0) == nallocx(byteCount, 0);
}

/// Frees a block. `byteCount` is its requested size.
static inline void apus_free(void *block, size_t byteCount) { sdallocx(block, byteCount, 0); }

/// The size of the block that a request for `byteCount` > 0 bytes gets.
static inline size_t apus_size_class(size_t byteCount) { return nallocx(byteCount, 0); }

/// Accepts the next connection, non-blocking and closed on exec. Returns -1 and sets errno on failure, or if no
/// connection is waiting.
int apus_accept(int listener);

/// Names the calling thread. The name may have at most 15 bytes.
void apus_name_thread(const char *name);

/// Whether a filter of system calls (seccomp) applies to the process.
bool apus_has_call_filter(void);

/// Switches a file to direct I/O. Returns false if its file system has none.
bool apus_bypass_page_cache(int file);

#define APUS_MOST_READS 128

/// An asynchronous read. A result has only the tag and the count, which is negative after an error.
typedef struct {
    long tag;
    uintptr_t address;
    long offset, count;
} apus_read;

/// Returns a context for `APUS_MOST_READS` reads at once; 0 if the system refuses.
unsigned long apus_reads_open(void);
/// Waits until the kernel uses no buffer any more.
void apus_reads_close(unsigned long context);
/// Returns how many reads have begun. The end of each signals the eventfd `event`.
long apus_reads_submit(unsigned long context, int file, int event, const apus_read *reads, long count);
/// Stores up to `APUS_MOST_READS` results without waiting, and returns their number.
long apus_reads_collect(unsigned long context, apus_read *reads);
/// Waits for a blocking eventfd, and resets it. A negative time means no limit.
void apus_wait_for_event(int event, int64_t nanoseconds);

/// Gives the calling thread the policy SCHED_BATCH, a nice value and a time slice. Returns false if the system refuses.
bool apus_schedule_as_batch(int nice, uint64_t slice_nanoseconds);

/// Asks the kernel to write the changed pages of a file, and does not wait. The next sync reports any error.
void apus_start_writeback(int file);

/// Lets the calling thread run only on these processors. Returns false if the system refuses.
bool apus_bind_thread(const int *processors, size_t count);

/// Connects to the system's log, and writes to it. Facilities and severities are the numbers of RFC 5424.
void apus_open_syslog(const char *name, int facility);
void apus_syslog(int severity, const char *message);

/// Updates jemalloc's statistics. `apus_allocator_statistic` then reads one value, or returns 0 for an unknown name.
void apus_refresh_allocator_statistics(void);
size_t apus_allocator_statistic(const char *name);

/// Returns the bytes that the program has allocated from jemalloc, without the free blocks in the caches of threads.
size_t apus_allocated_bytes(void);

/// Reads a value of jemalloc that has the type size_t. Returns 0, or an error number.
int apus_allocator_figure(const char *name, size_t *figure);

/// Runs the jemalloc action `name`. Returns 0, or an error number.
int apus_allocator_act(const char *name);

/// Returns the free pages of jemalloc to the kernel.
void apus_purge_allocator(void);

/// Starts or stops jemalloc's background thread, which returns free pages to the kernel. Without that thread, the
/// thread that frees memory returns the pages, which delayed clients by 10 to 27 ms while millions of keys were
/// removed. A forked child must call this function again.
void apus_allocate_in_background(bool wanted);

/// The bytes of a `long double`. Swift cannot import that type on arm64.
typedef struct {
    uint64_t first, second;
} apus_long_double;

apus_long_double apus_long_double_of(double number);
/// Like `strtold`.
apus_long_double apus_long_double_parse(const char *text, char **end);
/// Like `snprintf` with 17 digits after the point.
int apus_long_double_format(char *text, size_t capacity, apus_long_double number);
/// Like `snprintf` with 17 significant digits.
int apus_long_double_format_significant(unsigned char *text, size_t capacity, apus_long_double number);
apus_long_double apus_long_double_of_integer(int64_t number);
/// Stores the number without its fraction. Returns false if that is out of range.
bool apus_long_double_truncate(apus_long_double number, int64_t *result);
apus_long_double apus_long_double_sum(apus_long_double left, apus_long_double right);
apus_long_double apus_long_double_negated(apus_long_double number);
apus_long_double apus_long_double_greatest(void);
bool apus_long_double_is_less(apus_long_double left, apus_long_double right);
bool apus_long_double_is_finite(apus_long_double number);
bool apus_long_double_is_nan(apus_long_double number);
bool apus_long_double_is_zero(apus_long_double number);
/// Stores a thousand times the number, rounded up, and at least `INT64_MIN`. Returns false if that is too large.
bool apus_long_double_thousandfold(apus_long_double number, int64_t *result);
