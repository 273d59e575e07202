// Compiles the kernels for each instruction set, and chooses among them at run time.

#include "CKernels.h"

#include <xxhash.h>

#if defined(__x86_64__)
#include <immintrin.h>

uint64_t apus_xxh3_avx2(const void *bytes, size_t count);
#endif

// On a processor with narrower registers, the compiler splits these vectors.
typedef uint8_t bytes32 __attribute__((vector_size(32), aligned(1), may_alias));
typedef uint8_t bytes16 __attribute__((vector_size(16), aligned(1), may_alias));
typedef uint16_t pairs16 __attribute__((vector_size(32)));
typedef uint32_t words8 __attribute__((vector_size(32)));
typedef uint64_t longs4 __attribute__((vector_size(32)));
typedef float floats8 __attribute__((vector_size(32)));
typedef int16_t short1 __attribute__((aligned(1), may_alias));
typedef float float1 __attribute__((aligned(1), may_alias));
typedef uint64_t long1 __attribute__((aligned(1), may_alias));

// SSE2 on x86-64, and NEON on arm64.
#define KERNEL(name) portable_##name
#define KERNELS_NAME "portable"
#include "Kernels.h"
#undef KERNEL
#undef KERNELS_NAME

#if defined(__x86_64__)
#define HAS_AVX2
#pragma clang attribute push(__attribute__((target("avx2,popcnt"))), apply_to = function)
#define KERNEL(name) avx2_##name
#define KERNELS_NAME "avx2"
#include "Kernels.h"
#pragma clang attribute pop
#undef KERNEL
#undef KERNELS_NAME

// The registers keep 256 bits, because wider ones lower the clock of some processors for all commands. The gain comes
// from instructions with three inputs, from comparisons into masks, and from twice as many registers.
#pragma clang attribute push(__attribute__((target("avx512vl,avx512bw,popcnt,no-evex512"))), apply_to = function)
#define KERNEL(name) avx512_##name
#define KERNELS_NAME "avx512"
#include "Kernels.h"
#pragma clang attribute pop
#endif

const apus_kernels *apus_kernels_at(size_t index) {
#if defined(__x86_64__)
    // This also checks that the operating system saves the wide registers.
    if (__builtin_cpu_supports("avx512vl") && __builtin_cpu_supports("avx512bw") && index-- == 0) return &avx512_kernels;
    if (__builtin_cpu_supports("avx2") && __builtin_cpu_supports("popcnt") && index-- == 0) return &avx2_kernels;
#endif
    return index == 0 ? &portable_kernels : NULL;
}
