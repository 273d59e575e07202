// The bodies of the kernels. CKernels.c includes this file once for each instruction set.

#define LOAD(address) (*(const bytes32 *)(address))

/// Returns the sum of 32 bytes, each of which is below 64.
#define SMALL_SUM(vector)                                                                                              \
    ({                                                                                                                 \
        uint64_t eight = __builtin_reduce_add((longs4)(vector));                                                       \
        ((eight & 0x00FF00FF00FF00FF) + (eight >> 8 & 0x00FF00FF00FF00FF)) * 0x0001000100010001 >> 48;                 \
    })

/// Adds the bits of `one` and `other` to those of `sum`, and returns the carries.
#define CARRIES(sum, one, other)                                                                                       \
    ({                                                                                                                 \
        bytes32 both[] = {one, other}, odd = both[0] ^ both[1], carries = (both[0] & both[1]) | (odd & sum);           \
        sum ^= odd;                                                                                                    \
        carries;                                                                                                       \
    })

// Adders reduce 16 vectors to one, whose bits are then counted. Source: the Harley-Seal method.
static size_t KERNEL(count_ones)(const void *start, size_t count) {
    const uint8_t *bytes = start;
    size_t total = 0, offset = 0;
    bytes32 ones = {0}, twos = {0}, fours = {0}, eights = {0};
    for (; count - offset >= 512; offset += 512) {
        bytes32 carried[8];
#pragma clang loop unroll(full)
        for (int line = 0; line < 8; line++) {
            const uint8_t *next = bytes + offset + 64 * line;
            __builtin_prefetch(next + 2048);
            carried[line] = CARRIES(ones, LOAD(next), LOAD(next + 32));
        }
        for (int pair = 0; pair < 4; pair++) carried[pair] = CARRIES(twos, carried[2 * pair], carried[2 * pair + 1]);
        for (int pair = 0; pair < 2; pair++) carried[pair] = CARRIES(fours, carried[2 * pair], carried[2 * pair + 1]);
        total += 16 * SMALL_SUM(__builtin_elementwise_popcount(CARRIES(eights, carried[0], carried[1])));
    }
    const bytes32 rest[] = {ones, twos, fours, eights};
    for (int place = 0; place < 4 && offset > 0; place++) {
        total += SMALL_SUM(__builtin_elementwise_popcount(rest[place])) << place;
    }
    for (; count - offset >= 8; offset += 8) total += (size_t)__builtin_popcountll(*(const long1 *)(bytes + offset));
    for (; offset < count; offset++) total += (size_t)__builtin_popcount(bytes[offset]);
    return total;
}

static size_t KERNEL(first_other)(const void *start, size_t count, uint8_t skipped) {
    const uint8_t *bytes = start;
    size_t offset = 0;
    for (; count - offset >= 128; offset += 128) {
        __builtin_prefetch(bytes + offset + 2048);
        __builtin_prefetch(bytes + offset + 2048 + 64);
        bytes32 others = {0};
        for (int part = 0; part < 128; part += 32) others |= LOAD(bytes + offset + part) ^ skipped;
        if (__builtin_reduce_or((longs4)others) != 0) break;
    }
    while (count - offset >= 8 && *(const long1 *)(bytes + offset) == skipped * 0x0101010101010101u) offset += 8;
    while (offset < count && bytes[offset] == skipped) offset++;
    return offset;
}

#define COMBINE(result)                                                                                                \
    for (; count - offset >= 32; offset += 32) {                                                                       \
        __builtin_prefetch(source + offset + 2048);                                                                    \
        __attribute__((unused)) bytes32 t = LOAD(target + offset), s = LOAD(source + offset);                          \
        *(bytes32 *)(target + offset) = result;                                                                        \
    }                                                                                                                  \
    for (; offset < count; offset++) {                                                                                 \
        __attribute__((unused)) uint8_t t = target[offset], s = source[offset];                                        \
        target[offset] = (uint8_t)(result);                                                                            \
    }

static void KERNEL(combine)(apus_bits operation, void *target_start, const void *source_start, size_t count) {
    uint8_t *target = target_start;
    const uint8_t *source = source_start;
    size_t offset = 0;
    switch (operation) {
    case apus_bits_and: COMBINE(t & s) break;
    case apus_bits_or: COMBINE(t | s) break;
    case apus_bits_xor: COMBINE(t ^ s) break;
    case apus_bits_and_not: COMBINE(t & ~s) break;
    case apus_bits_not: COMBINE(~s) break;
    }
}

/// Spreads 24 dense bytes, so that each pair of bytes has two registers: in its low 12 bits in even pairs, and in its
/// high ones in odd pairs. The two loads overlap, so that none passes the end.
#define LOAD_PAIRS(packed)                                                                                             \
    ((pairs16)__builtin_shufflevector(*(const bytes16 *)(packed), *(const bytes16 *)((packed) + 8), 0, 1, 1, 2, 3, 4,  \
                                      4, 5, 6, 7, 7, 8, 9, 10, 10, 11, 20, 21, 21, 22, 23, 24, 24, 25, 26, 27, 27, 28, \
                                      29, 30, 30, 31))

/// Stores the low three bytes of each of eight words.
#define STORE_TRIPLES(packed, words)                                                                                   \
    ({                                                                                                                 \
        bytes32 all = (bytes32)(words);                                                                                \
        all = __builtin_shufflevector(all, all, 0, 1, 2, 4, 5, 6, 8, 9, 10, 12, 13, 14, 16, 17, 18, 20, 21, 22, 24,    \
                                      25, 26, 28, 29, 30, -1, -1, -1, -1, -1, -1, -1, -1);                             \
        *(bytes16 *)(packed) = (bytes16)__builtin_shufflevector((longs4)all, (longs4)all, 0, 1);                       \
        *(long1 *)((packed) + 16) = ((longs4)all)[2];                                                                  \
    })

static void KERNEL(merge_registers)(void *registers, const void *dense) {
    const uint8_t *packed = dense;
    for (bytes32 *next = registers; packed < (const uint8_t *)dense + apus_dense_byte_count; next++, packed += 24) {
        pairs16 pairs = LOAD_PAIRS(packed) * (pairs16){16, 1, 16, 1, 16, 1, 16, 1, 16, 1, 16, 1, 16, 1, 16, 1};
        *next = __builtin_elementwise_max(*next, (bytes32)((pairs >> 4 & 0x3F) | (pairs >> 2 & 0x3F00)));
    }
}

static void KERNEL(pack_registers)(void *dense, const void *registers) {
    uint8_t *packed = dense;
    for (const bytes32 *next = registers; packed < (uint8_t *)dense + apus_dense_byte_count; next++, packed += 24) {
        words8 words = (words8)*next;
        STORE_TRIPLES(packed, (words & 0x3F) | (words >> 2 & 0xFC0) | (words >> 4 & 0x3F000) | (words >> 6 & 0xFC0000));
    }
}

// Masked registers can be compared where they are, so the sources need no shifts.
static void KERNEL(unite_dense)(void *target, const void *a, const void *b, const void *c, const void *d) {
    const uint8_t *sources[] = {a, b, c, d};
    for (size_t offset = 0; offset < apus_dense_byte_count; offset += 24) {
        pairs16 low = {0}, high = {0};
        for (int index = 0; index < 4; index++) {
            words8 words = (words8)LOAD_PAIRS(sources[index] + offset);
            low = __builtin_elementwise_max(low, (pairs16)(words & 0x03F0003F));
            high = __builtin_elementwise_max(high, (pairs16)(words & 0xFC000FC0));
        }
        words8 words = (words8)(low | high);
        STORE_TRIPLES((uint8_t *)target + offset, (words & 0xFFF) | (words >> 8 & 0xFFF000));
    }
}

// Registers have few distinct values, so comparing 32 of them with each value is faster than counting them one by one.
static void KERNEL(count_registers)(const void *registers, ptrdiff_t *histogram) {
    enum { vectors_per_part = 32 };
    __builtin_memset(histogram, 0, 64 * sizeof *histogram);
    const bytes32 *end = (const bytes32 *)registers + apus_register_count / 32;
    for (const bytes32 *part = registers; part < end; part += vectors_per_part) {
        bytes32 least = part[0], greatest = part[0];
        for (int index = 1; index < vectors_per_part; index++) {
            least = __builtin_elementwise_min(least, part[index]);
            greatest = __builtin_elementwise_max(greatest, part[index]);
        }
        uint8_t last = __builtin_reduce_max(greatest) & 63;
        for (uint8_t value = __builtin_reduce_min(least); value <= last; value++) {
            bytes32 sums = {0};
            for (int index = 0; index < vectors_per_part; index++) sums -= (bytes32)(part[index] == value);
            histogram[value] += (ptrdiff_t)SMALL_SUM(sums);
        }
    }
}

static int32_t KERNEL(dot_int8)(const void *first_start, const void *second_start, size_t count) {
    const int8_t *first = first_start, *second = second_start;
    int32_t total = 0;
    size_t offset = 0;
#ifdef HAS_AVX2
    // The instruction multiplies unsigned by signed bytes, so the sign of one moves to the other.
    __m256i sums = _mm256_setzero_si256();
    for (; count - offset >= 32; offset += 32) {
        __m256i one = (__m256i)LOAD(first + offset), other = (__m256i)LOAD(second + offset);
        __m256i pairs = _mm256_maddubs_epi16(_mm256_abs_epi8(one), _mm256_sign_epi8(other, one));
        sums = _mm256_add_epi32(sums, _mm256_madd_epi16(pairs, _mm256_set1_epi16(1)));
    }
    total = (int32_t)__builtin_reduce_add((words8)sums);
#endif
    for (; offset < count; offset++) total += first[offset] * second[offset];
    return total;
}

static int32_t KERNEL(dot_int16)(const void *first_start, const void *second_start, size_t count) {
    const short1 *first = first_start, *second = second_start;
    uint32_t total = 0;
    size_t index = 0;
#ifdef HAS_AVX2
    words8 sums = {0};
    for (; count - index >= 64; index += 64) {
        for (size_t part = index; part < index + 64; part += 16) {
            sums += (words8)_mm256_madd_epi16((__m256i)LOAD(first + part), (__m256i)LOAD(second + part));
        }
    }
    total = __builtin_reduce_add(sums);
#endif
    for (; index < count; index++) total += (uint32_t)(first[index] * second[index]);
    return (int32_t)total;
}

// All instruction sets add in the same order and round each product, so a replica gets the same bits.
static float KERNEL(dot_float)(const void *first_start, const void *second_start, size_t count) {
#pragma STDC FP_CONTRACT OFF
    const float1 *first = first_start, *second = second_start;
    floats8 sums[4] = {{0}, {0}, {0}, {0}};
    size_t index = 0;
    for (; count - index >= 32; index += 32) {
        for (int part = 0; part < 4; part++) {
            sums[part] += (floats8)LOAD(first + index + 8 * part) * (floats8)LOAD(second + index + 8 * part);
        }
    }
    for (; count - index >= 8; index += 8) sums[0] += (floats8)LOAD(first + index) * (floats8)LOAD(second + index);
    floats8 sum = (sums[0] + sums[1]) + (sums[2] + sums[3]);
    float total = ((sum[0] + sum[4]) + (sum[2] + sum[6])) + ((sum[1] + sum[5]) + (sum[3] + sum[7]));
    for (; index < count; index++) total += first[index] * second[index];
    return total;
}

static float KERNEL(squared_distance)(const void *first_start, const void *second_start, size_t count) {
#pragma STDC FP_CONTRACT OFF
    const float1 *first = first_start, *second = second_start;
    floats8 sums[4] = {{0}, {0}, {0}, {0}};
    size_t index = 0;
    for (; count - index >= 32; index += 32) {
        for (int part = 0; part < 4; part++) {
            floats8 gaps = (floats8)LOAD(first + index + 8 * part) - (floats8)LOAD(second + index + 8 * part);
            sums[part] += gaps * gaps;
        }
    }
    floats8 sum = (sums[0] + sums[1]) + (sums[2] + sums[3]);
    float total = ((sum[0] + sum[4]) + (sum[2] + sum[6])) + ((sum[1] + sum[5]) + (sum[3] + sum[7]));
    for (; index < count; index++) total += (first[index] - second[index]) * (first[index] - second[index]);
    return total;
}

static size_t KERNEL(count_differing)(const void *first, const void *second, size_t word_count) {
    size_t total = 0;
    for (size_t index = 0; index < word_count; index++) {
        total += (size_t)__builtin_popcountll(((const long1 *)first)[index] ^ ((const long1 *)second)[index]);
    }
    return total;
}

static const apus_kernels KERNEL(kernels) = {
    KERNELS_NAME,
    KERNEL(count_ones),
    KERNEL(first_other),
    KERNEL(combine),
    KERNEL(merge_registers),
    KERNEL(pack_registers),
    KERNEL(unite_dense),
    KERNEL(count_registers),
    KERNEL(dot_int8),
    KERNEL(dot_int16),
    KERNEL(dot_float),
    KERNEL(squared_distance),
    KERNEL(count_differing),
#ifdef HAS_AVX2
    apus_xxh3_avx2,
#else
    XXH3_64bits,
#endif
};

#undef CARRIES
#undef COMBINE
#undef LOAD
#undef LOAD_PAIRS
#undef SMALL_SUM
#undef STORE_TRIPLES
