// Starts and ends threads, and lets them wait for each other without blocking in the kernel.

#include "world.h"

#include <linux/futex.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdarg.h>
#include <sys/random.h>

typedef struct {
    void *(*body)(void *), *argument;
    /// 0 after the thread has ended.
    pthread_t handle;
} Thread;

static Thread threads[most_tasks];
static pthread_key_t ending_key;

/// Runs in the last round of the destructors of thread-local values, so that all others run in the thread's turn.
static void end_thread(void *round) {
    if ((intptr_t)round < 4) return (void)pthread_setspecific(ending_key, (char *)round + 1);
    threads[my_task].handle = 0;
    wake(my_process, (Key)&threads[my_task]);
    world->leaving_process = world->running_process;
    world->leaving_thread = world->running_thread;
    remove_task(my_task);
    pass_turn();
}

static void *begin_thread(void *thread) {
    my_task = (Thread *)thread - threads;
    await_turn();
    pthread_setspecific(ending_key, (void *)1);
    return threads[my_task].body(threads[my_task].argument);
}

EXPORT int pthread_create(pthread_t *handle, const pthread_attr_t *attributes, void *(*body)(void *), void *argument) {
    static bool has_key;
    if (!has_key) has_key = pthread_key_create(&ending_key, end_thread) == 0;
    Thread *thread = &threads[add_task(my_process)];
    *thread = (Thread){body, argument};
    if (REAL(pthread_create)(handle, attributes, begin_thread, thread)) give_up("the system allows no further thread");
    thread->handle = *handle;
    return 0;
}

EXPORT int pthread_join(pthread_t handle, void **result) {
    for (Thread *thread = threads; thread < threads + most_tasks; thread++) {
        while (thread->handle == handle) park((Key)thread, NEVER);
    }
    return REAL(pthread_join)(handle, result);
}

EXPORT int sched_yield(void) {
    if (world) nap(5 * MICROSECOND);
    return 0;
}

/// Only libraries use these mutexes, and their holders seldom lose the turn.
EXPORT int pthread_mutex_lock(pthread_mutex_t *mutex) {
    int error;
    while ((error = pthread_mutex_trylock(mutex)) == EBUSY) nap(20 * MICROSECOND);
    return error;
}

// MARK: Semaphores

static int wait_for_semaphore(sem_t *semaphore, Time deadline) {
    while (sem_trywait(semaphore) != 0) {
        if (world->now >= deadline) return fail(ETIMEDOUT);
        park((Key)semaphore, deadline);
    }
    return 0;
}

EXPORT int sem_wait(sem_t *semaphore) { return wait_for_semaphore(semaphore, NEVER); }

EXPORT int sem_clockwait(sem_t *semaphore, clockid_t clock, const struct timespec *end) {
    return wait_for_semaphore(semaphore, nanoseconds_of(end) - (clock == CLOCK_REALTIME ? wall_time() - world->now : 0));
}

EXPORT int sem_post(sem_t *semaphore) {
    if (world) wake(my_process, (Key)semaphore);
    return REAL(sem_post)(semaphore);
}

// MARK: Calls without a function in the C library

/// Swift's `Mutex` uses the two operations with priority inheritance, and its runtime the plain ones.
static long futex(volatile uint32_t *word, int operation, uint32_t value) {
    switch (operation & FUTEX_CMD_MASK) {
    case FUTEX_WAIT:
        if (*word != value) return fail(EAGAIN);
        park((Key)word, NEVER);
        return 0;
    case FUTEX_LOCK_PI:
        while (*word) {
            *word |= FUTEX_WAITERS;
            park((Key)word, NEVER);
        }
        *word = world->running_thread;
        return 0;
    case FUTEX_TRYLOCK_PI:
        if (*word) return fail(EAGAIN);
        *word = world->running_thread;
        return 0;
    case FUTEX_UNLOCK_PI:
        *word = 0;
        // fall through
    case FUTEX_WAKE:
        wake(my_process, (Key)word);
        return 0;
    default:
        give_up("a futex has an unknown operation");
    }
}

EXPORT long syscall(long number, ...) {
    long words[6];
    va_list arguments;
    va_start(arguments, number);
    for (int index = 0; index < COUNT(words); index++) words[index] = va_arg(arguments, long);
    va_end(arguments);

    if (number == SYS_getrandom) return getrandom((void *)words[0], words[1], 0);
    if (number == SYS_futex && world) return futex((uint32_t *)words[0], words[1], words[2]);
    // Asynchronous reads would end in real time.
    if (number == SYS_io_setup) return fail(ENOSYS);
    // A thread with a low priority would wait for other programs on a busy machine.
    if (number == SYS_sched_setattr) return 0;
    long result = kernel(number, words[0], words[1], words[2], words[3], words[4], words[5]);
    return result < 0 && result > -4096 ? fail(-result) : result;
}
