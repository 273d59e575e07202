// Loops over many bytes, compiled once for each instruction set. Addresses need no alignment.
#pragma once

#include <stddef.h>
#include <stdint.h>

/// A dense HyperLogLog has this many registers of six bits, beginning at the lowest bit of the first byte.
enum { apus_register_count = 16384, apus_dense_byte_count = apus_register_count * 6 / 8 };

/// How `combine` changes a byte t of the target with a byte s of the source.
typedef enum {
    apus_bits_and,     ///< t & s
    apus_bits_or,      ///< t | s
    apus_bits_xor,     ///< t ^ s
    apus_bits_and_not, ///< t & ~s
    apus_bits_not,     ///< ~s
} apus_bits;

#pragma clang assume_nonnull begin

typedef struct {
    const char *name;
    /// Returns the number of bits that are 1.
    size_t (*count_ones)(const void *bytes, size_t count);
    /// Returns the offset of the first byte that is not `skipped`, or `count`.
    size_t (*first_other)(const void *bytes, size_t count, uint8_t skipped);
    /// The target and the source must not overlap.
    void (*combine)(apus_bits operation, void *target, const void *source, size_t count);
    /// Raises each register, which has one byte, to its value in `dense`.
    void (*merge_registers)(void *registers, const void *dense);
    /// Writes registers below 64 in the dense form.
    void (*pack_registers)(void *dense, const void *registers);
    /// Writes the greatest of four values for each register, all in the dense form. The target may be a source.
    void (*unite_dense)(void *target, const void *a, const void *b, const void *c, const void *d);
    /// Sets `histogram[v]` to the number of registers with the value v, for each v below 64.
    void (*count_registers)(const void *registers, ptrdiff_t *histogram);
    /// Returns the sum of the products of at most 65,536 pairs of bytes, each from −127 to 127.
    int32_t (*dot_int8)(const void *first, const void *second, size_t count);
    /// Returns the sum of the products of pairs of 16-bit numbers, modulo 2³².
    int32_t (*dot_int16)(const void *first, const void *second, size_t count);
    float (*dot_float)(const void *first, const void *second, size_t count);
    /// Returns the sum of the squared differences of pairs of floats.
    float (*squared_distance)(const void *first, const void *second, size_t count);
    /// Returns the number of bits in which two sequences of 64-bit words differ.
    size_t (*count_differing)(const void *first, const void *second, size_t word_count);
    uint64_t (*xxh3)(const void *bytes, size_t count);
} apus_kernels;

/// Returns the kernels that this processor can run, the fastest first, and NULL after the last.
const apus_kernels *_Nullable apus_kernels_at(size_t index);

/// Two words whose CRC-64, begun with 0, equals that of the first `count` bytes of an input.
typedef struct {
    size_t count;
    uint64_t first, second;
} apus_folded;

/// The count of the result is 0 if the input is short, or if the processor lacks the instruction.
apus_folded apus_fold_crc64(uint64_t crc, const void *bytes, size_t count);

/// Adds `count` blocks of 64 bytes to the five words of `state`.
void apus_add_sha1_blocks(uint32_t *state, const void *blocks, size_t count);

#pragma clang assume_nonnull end
