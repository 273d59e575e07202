// Carries out the instructions that read the processor's tick counter, with one tick for each virtual nanosecond.
//
// The kernel makes them fail, and a signal handler comes here. That costs a fifth of a run's time. So the usual pair of
// instructions is replaced, in this process's memory, by a jump to code that reads the virtual clock.

#include "world.h"

#include <sys/auxv.h>
#include <sys/mman.h>

enum { page_byte_count = 4096, jump_byte_count = 5 };

/// rdtsc; shl $32, %rdx
static const char usual_code[] = "\x0f\x31\x48\xc1\xe2\x20";

typedef struct __attribute__((packed)) {
    char load[2];
    Time *clock;
    char read[17];
    char jump_back[jump_byte_count];
} Replacement;

static void write_jump(char *place, const void *target) {
    int32_t distance = (const char *)target - (place + jump_byte_count);
    *place = '\xe9';
    memcpy(place + 1, &distance, sizeof distance);
}

static void *page_of(uintptr_t address) { return (void *)(address / page_byte_count * page_byte_count); }

/// Returns false if the code is too far from the program for a jump, or if the system refuses.
static bool replace(char *code) {
    static Replacement *replacements;
    static size_t count;
    int rights = PROT_READ | PROT_WRITE | PROT_EXEC;
    void *before_program = page_of(getauxval(AT_PHDR) - (1 << 20));
    if (!replacements) replacements = mmap(before_program, page_byte_count, rights, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (replacements == MAP_FAILED || llabs(code - (char *)replacements) > INT32_MAX / 2) return false;
    if (count == page_byte_count / sizeof(Replacement) || mprotect(page_of((uintptr_t)code), 2 * page_byte_count, rights)) {
        return false;
    }
    Replacement *replacement = &replacements[count++];
    *replacement = (Replacement){
        .load = "\x48\xb8",                 // movabs $clock, %rax
        .clock = &world->now,
        .read = "\x48\x83\x00\x64"          // addq $100, (%rax)
                "\x48\x8b\x10\x89\xd0"      // mov (%rax), %rdx; mov %edx, %eax
                "\x48\xc1\xea\x20"          // shr $32, %rdx
                "\x48\xc1\xe2\x20",         // shl $32, %rdx
    };
    write_jump(replacement->jump_back, code + strlen(usual_code));
    write_jump(code, replacement);
    return true;
}

bool emulate_tick_counter(greg_t *registers) {
    char *code = (char *)registers[REG_RIP];
    if (memcmp(code, usual_code, strlen(usual_code)) == 0 && replace(code)) return true;
    bool is_plain = memcmp(code, "\x0f\x31", 2) == 0, has_processor = memcmp(code, "\x0f\x01\xf9", 3) == 0;
    if (!is_plain && !has_processor) return false;
    // The C library also reads the real clock, with code of the kernel that repeats the instruction if a tick intervenes.
    bool is_of_kernel = (uintptr_t)code - getauxval(AT_SYSINFO_EHDR) < 4 * page_byte_count;
    uint64_t ticks = is_of_kernel ? 0 : read_monotonic_clock();
    registers[REG_RAX] = (uint32_t)ticks;
    registers[REG_RDX] = ticks >> 32;
    if (has_processor) registers[REG_RCX] = 0;
    registers[REG_RIP] += is_plain ? 2 : 3;
    return true;
}
