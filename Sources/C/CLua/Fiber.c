// Fibers on top of ucontext, whose functions Swift cannot call.

#define _GNU_SOURCE

#include "CLua.h"

#include <stdlib.h>
#include <sys/mman.h>
#include <ucontext.h>

enum {
    /// Twice the stack that a script may use. Only the touched pages need memory.
    stack_size = 4 << 20,
    /// A multiple of any page size.
    guard_size = 64 << 10,
};

struct apus_fiber {
    ucontext_t own, caller;
    void *stack;
    void (*body)(void *);
    void *argument;
};

/// `makecontext` cannot pass a pointer portably.
static _Thread_local apus_fiber *resumed;

static void enter(void) {
    apus_fiber *fiber = resumed;
    while (true) {
        fiber->body(fiber->argument);
        apus_fiber_suspend(fiber);
    }
}

apus_fiber *apus_fiber_create(void (*body)(void *), void *argument) {
    apus_fiber *fiber = calloc(1, sizeof *fiber);
    if (!fiber) return NULL;
    int flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_STACK;
    fiber->stack = mmap(NULL, stack_size, PROT_READ | PROT_WRITE, flags, -1, 0);
    if (fiber->stack == MAP_FAILED || mprotect(fiber->stack, guard_size, PROT_NONE) || getcontext(&fiber->own)) {
        apus_fiber_destroy(fiber);
        return NULL;
    }
    madvise(fiber->stack, stack_size, MADV_NOHUGEPAGE);
    fiber->body = body;
    fiber->argument = argument;
    fiber->own.uc_stack = (stack_t){.ss_sp = fiber->stack, .ss_size = stack_size};
    makecontext(&fiber->own, enter, 0);
    return fiber;
}

void apus_fiber_destroy(apus_fiber *fiber) {
    if (fiber->stack != MAP_FAILED) munmap(fiber->stack, stack_size);
    free(fiber);
}

void apus_fiber_resume(apus_fiber *fiber) {
    resumed = fiber;
    swapcontext(&fiber->caller, &fiber->own);
}

void apus_fiber_suspend(apus_fiber *fiber) { swapcontext(&fiber->own, &fiber->caller); }
