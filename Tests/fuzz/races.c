// Shows the thread sanitizer how the Swift runtime orders threads. The runtime is not instrumented, so the linker sends
// some of its calls through these functions (`--wrap`). Only the sanitized server is linked with this file.

#include <sanitizer/tsan_interface.h>
#include <stdbool.h>
#include <stdint.h>

// A `Mutex` that is free is locked and unlocked by inlined atomic operations, which the sanitizer sees. One that is
// contended is handed over by the runtime and the kernel. These functions report that at the address of the same atomic.

#define SWIFT __attribute__((swiftcall))
#define SELF __attribute__((swift_context))

// `_lockSlow`, `_tryLockSlow` and `_unlockSlow` of `Synchronization._MutexHandle`.
#define LOCK "$s15Synchronization12_MutexHandleV9_lockSlowyys6UInt32VF"
#define TRY_LOCK "$s15Synchronization12_MutexHandleV12_tryLockSlowSbyF"
#define UNLOCK "$s15Synchronization12_MutexHandleV11_unlockSlowyyF"

SWIFT void real_lock(uint32_t thread, SELF void *handle) __asm__("__real_" LOCK);
SWIFT bool real_try_lock(SELF void *handle) __asm__("__real_" TRY_LOCK);
SWIFT void real_unlock(SELF void *handle) __asm__("__real_" UNLOCK);

SWIFT void lock(uint32_t thread, SELF void *handle) __asm__("__wrap_" LOCK);
SWIFT bool try_lock(SELF void *handle) __asm__("__wrap_" TRY_LOCK);
SWIFT void unlock(SELF void *handle) __asm__("__wrap_" UNLOCK);

SWIFT void lock(uint32_t thread, SELF void *handle) {
    real_lock(thread, handle);
    __tsan_acquire(handle);
}

SWIFT bool try_lock(SELF void *handle) {
    bool is_locked = real_try_lock(handle);
    if (is_locked) __tsan_acquire(handle);
    return is_locked;
}

SWIFT void unlock(SELF void *handle) {
    __tsan_release(handle);
    real_unlock(handle);
}

// Copy on write: a thread reads its copy of a value and releases it. Another thread then finds that it has the only
// reference, and changes the same memory in place. The reference count orders the two.

void __real_swift_release(void *object);
void __real_swift_release_n(void *object, uint32_t count);
void __real_swift_bridgeObjectRelease(void *object);
void __real_swift_bridgeObjectRelease_n(void *object, int count);
bool __real_swift_isUniquelyReferenced_nonNull_native(void *object);

/// The runtime ignores null and negative references, and a bridge object has flags in its highest byte and lowest bits.
static void will_release(void *reference) {
    void *object = (void *)((uintptr_t)reference & 0x00FFFFFFFFFFFFF8);
    if ((intptr_t)reference > 0 && object && !__real_swift_isUniquelyReferenced_nonNull_native(object)) {
        __tsan_release(object);
    }
}

void __wrap_swift_release(void *object) {
    will_release(object);
    __real_swift_release(object);
}

void __wrap_swift_release_n(void *object, uint32_t count) {
    will_release(object);
    __real_swift_release_n(object, count);
}

void __wrap_swift_bridgeObjectRelease(void *object) {
    will_release(object);
    __real_swift_bridgeObjectRelease(object);
}

void __wrap_swift_bridgeObjectRelease_n(void *object, int count) {
    will_release(object);
    __real_swift_bridgeObjectRelease_n(object, count);
}

bool __wrap_swift_isUniquelyReferenced_nonNull_native(void *object) {
    bool is_unique = __real_swift_isUniquelyReferenced_nonNull_native(object);
    if (is_unique) __tsan_acquire(object);
    return is_unique;
}
