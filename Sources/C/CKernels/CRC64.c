// Shortens the input of CRC-64 with carry-less multiplication.
//
// The checksum is a remainder of polynomials. Multiplying 16 bytes by a power of x moves them forward, onto later
// bytes, and keeps the remainder. Source: Gopal and others, "Fast CRC Computation for Generic Polynomials Using
// PCLMULQDQ Instruction" (2009).

#include "CKernels.h"

#if defined(__x86_64__)
#include <immintrin.h>

// The reflected remainders of x^(n + 63) and of x^(n - 1), for distances n of 512 and 128 bits.
#define BY_64_BYTES _mm_set_epi64x((long long)0xF49784A634F014E4u, (long long)0xAF86EFB16D9AB4FBu)
#define BY_16_BYTES _mm_set_epi64x((long long)0x381D0015C96F4444u, (long long)0xD9D7BE7D505DA32Cu)

__attribute__((target("pclmul"))) static __m128i fold(__m128i earlier, __m128i factors, __m128i later) {
    return _mm_clmulepi64_si128(earlier, factors, 0x00) ^ _mm_clmulepi64_si128(earlier, factors, 0x11) ^ later;
}

__attribute__((target("pclmul"))) static size_t fold_all(uint64_t crc, const __m128i_u *next, size_t count, uint64_t *rest) {
    __m128i lanes[4] = {next[0] ^ _mm_cvtsi64_si128((long long)crc), next[1], next[2], next[3]};
    for (size_t left = count / 64 - 1; left > 0; left--) {
        next += 4;
        for (int lane = 0; lane < 4; lane++) lanes[lane] = fold(lanes[lane], BY_64_BYTES, next[lane]);
    }
    for (int lane = 1; lane < 4; lane++) lanes[0] = fold(lanes[0], BY_16_BYTES, lanes[lane]);
    _mm_storeu_si128((__m128i_u *)rest, lanes[0]);
    return count / 64 * 64;
}
#endif

apus_folded apus_fold_crc64(uint64_t crc, const void *bytes, size_t count) {
#if defined(__x86_64__)
    if (count >= 64 && __builtin_cpu_supports("pclmul")) {
        uint64_t rest[2];
        size_t folded = fold_all(crc, bytes, count, rest);
        return (apus_folded){folded, rest[0], rest[1]};
    }
#endif
    return (apus_folded){0, 0, 0};
}
