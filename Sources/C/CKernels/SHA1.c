// The rounds of SHA-1. Unrolled, they keep the state in registers and have no branches.
//
// Source: FIPS 180-4, section 6.1.3.

#include "CKernels.h"

void apus_add_sha1_blocks(uint32_t *state, const void *blocks, size_t count) {
    for (const uint8_t *block = blocks; count > 0; count--, block += 64) {
        uint32_t words[16], a = state[0], b = state[1], c = state[2], d = state[3], e = state[4];
        __builtin_memcpy(words, block, sizeof words);
#pragma clang loop unroll(full)
        for (int round = 0; round < 80; round++) {
            uint32_t *word = &words[round % 16];
            uint32_t earlier = words[(round + 13) % 16] ^ words[(round + 8) % 16] ^ words[(round + 2) % 16];
            *word = round < 16 ? __builtin_bswap32(*word) : __builtin_rotateleft32(earlier ^ *word, 1);
            uint32_t mixed = round < 20   ? (d ^ (b & (c ^ d))) + 0x5A827999
                             : round < 40 ? (b ^ c ^ d) + 0x6ED9EBA1
                             : round < 60 ? (b & c) + (d & (b ^ c)) + 0x8F1BBCDC
                                          : (b ^ c ^ d) + 0xCA62C1D6;
            uint32_t sum = e + *word + mixed + __builtin_rotateleft32(a, 5);
            e = d, d = c, c = __builtin_rotateleft32(b, 30), b = a, a = sum;
        }
        state[0] += a, state[1] += b, state[2] += c, state[3] += d, state[4] += e;
    }
}
