// Writes stack traces to the log from signal handlers. A handler must not allocate memory, so Swift cannot do this.
#define _GNU_SOURCE
#include "CProcess.h"

#include <elf.h>
#include <errno.h>
#include <execinfo.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>
#include <unwind.h>

static const char *product_name, *path;
static atomic_bool reports_crashes;
static struct sigaction former_actions[NSIG];

// MARK: Output

static const char digit_characters[] = "0123456789abcdef";

static int open_log(void) { return *path ? open(path, O_WRONLY | O_CREAT | O_APPEND, 0644) : STDOUT_FILENO; }

static void close_log(int log) {
    if (*path) close(log);
}

static void put(int log, const char *text) { (void)!write(log, text, strlen(text)); }

static void put_number(int log, const char *label, uintptr_t number, unsigned radix) {
    char digits[24] = {0}, *first = digits + sizeof digits - 1;
    do *--first = digit_characters[number % radix];
    while (number /= radix);
    put(log, label);
    put(log, first);
}

// MARK: Symbols

/// The ELF header of this program in memory. The linker defines it.
extern const Elf64_Ehdr __ehdr_start;

/// The build id of this program in hexadecimal digits, or an empty string.
static char build_id[65];

/// The files that may have the symbols: the program, the file of the package apus-dbgsym, and `<program>.debug`.
static char symbol_paths[3][PATH_MAX] = {"/proc/self/exe"};

/// An ELF file in memory. It may be truncated, or belong to another program.
typedef struct {
    const char *bytes;
    size_t byte_count;
} Image;

/// Returns the difference between an address in memory and the same address in the program's file.
static uintptr_t load_bias(void) { return getauxval(AT_ENTRY) - __ehdr_start.e_entry; }

static const Elf64_Phdr *segment(int index) { return (const Elf64_Phdr *)getauxval(AT_PHDR) + index; }

static bool is_in_program(uintptr_t address) {
    for (int index = 0; index < __ehdr_start.e_phnum; index++) {
        const Elf64_Phdr *part = segment(index);
        if (part->p_type == PT_LOAD && address - load_bias() - part->p_vaddr < part->p_memsz) return true;
    }
    return false;
}

/// Writes the build id among `notes` into `digits`, which has the size of `build_id`. Returns whether there is one.
static bool read_build_id(const char *notes, size_t byte_count, char *digits) {
    for (size_t offset = 0; offset + sizeof(Elf64_Nhdr) <= byte_count;) {
        const Elf64_Nhdr *note = (const void *)(notes + offset);
        size_t start = offset + sizeof *note + ((note->n_namesz + 3ul) & ~3ul);
        offset = start + ((note->n_descsz + 3ul) & ~3ul);
        if (offset > byte_count || note->n_type != NT_GNU_BUILD_ID || note->n_descsz > sizeof build_id / 2) continue;
        for (size_t index = 0; index < note->n_descsz; index++) {
            *digits++ = digit_characters[(uint8_t)notes[start + index] >> 4];
            *digits++ = digit_characters[notes[start + index] & 15];
        }
        *digits = 0;
        return true;
    }
    return false;
}

static void find_symbol_paths(void) {
    for (int index = 0; index < __ehdr_start.e_phnum; index++) {
        const Elf64_Phdr *part = segment(index);
        if (part->p_type == PT_NOTE) read_build_id((const char *)(load_bias() + part->p_vaddr), part->p_memsz, build_id);
    }
    if (!*build_id) return;
    snprintf(symbol_paths[1], PATH_MAX, "/usr/lib/debug/.build-id/%.2s/%s.debug", build_id, build_id + 2);
    if (readlink(symbol_paths[0], symbol_paths[2], PATH_MAX - sizeof ".debug") > 0) strcat(symbol_paths[2], ".debug");
}

static bool contains(Image image, size_t offset, size_t byte_count) {
    return offset <= image.byte_count && byte_count <= image.byte_count - offset;
}

/// Returns the header of a section, or NULL if the header or the contents are not in the file.
static const Elf64_Shdr *section(Image image, size_t index) {
    const Elf64_Ehdr *header = (const void *)image.bytes;
    if (index >= header->e_shnum || !contains(image, header->e_shoff, header->e_shnum * sizeof(Elf64_Shdr))) return NULL;
    const Elf64_Shdr *found = (const Elf64_Shdr *)(image.bytes + header->e_shoff) + index;
    return contains(image, found->sh_offset, found->sh_size) ? found : NULL;
}

/// Returns the symbol table of the file, or NULL if it has none or comes from another build.
static const Elf64_Shdr *symbol_table(Image image) {
    if (image.byte_count < sizeof(Elf64_Ehdr) || memcmp(image.bytes, ELFMAG, SELFMAG)) return NULL;
    const Elf64_Shdr *table = NULL;
    char id[sizeof build_id] = "";
    for (size_t index = 0; index < ((const Elf64_Ehdr *)image.bytes)->e_shnum; index++) {
        const Elf64_Shdr *part = section(image, index);
        if (part && part->sh_type == SHT_NOTE) read_build_id(image.bytes + part->sh_offset, part->sh_size, id);
        if (part && part->sh_type == SHT_SYMTAB && section(image, part->sh_link)) table = part;
    }
    return strcmp(id, build_id) ? NULL : table;
}

/// Maps the first file that has the symbols of this program. Without such a file, `bytes` is NULL.
static Image map_symbols(void) {
    for (size_t index = 0; index < sizeof symbol_paths / sizeof *symbol_paths; index++) {
        int file = open(symbol_paths[index], O_RDONLY);
        if (file < 0) continue;
        Image image = {.byte_count = lseek(file, 0, SEEK_END)};
        image.bytes = mmap(NULL, image.byte_count, PROT_READ, MAP_PRIVATE, file, 0);
        close(file);
        if (image.bytes == MAP_FAILED) continue;
        if (symbol_table(image)) return image;
        munmap((void *)image.bytes, image.byte_count);
    }
    return (Image){0};
}

/// Returns the name of the function at an address of the file, or "?". The symbol table is read here, because the C
/// library only knows the names of exported functions.
static const char *function_name(Image image, uintptr_t address) {
    const Elf64_Shdr *table = symbol_table(image);
    if (!table) return "?";
    const Elf64_Shdr *names = section(image, table->sh_link);
    const Elf64_Sym *symbol = (const void *)(image.bytes + table->sh_offset);
    for (size_t left = table->sh_size / sizeof *symbol; left > 0; left--, symbol++) {
        if (ELF64_ST_TYPE(symbol->st_info) != STT_FUNC || address - symbol->st_value >= symbol->st_size) continue;
        if (symbol->st_name >= names->sh_size) break;
        const char *name = image.bytes + names->sh_offset + symbol->st_name;
        if (memchr(name, 0, names->sh_size - symbol->st_name)) return name;
    }
    return "?";
}

// MARK: Stack traces

typedef struct {
    int log, frames_left;
    Image symbols;
} Trace;

/// Writes one line. A frame of this program is `name apus+0x1234`, with an address that addr2line takes as it is.
static _Unwind_Reason_Code put_frame(struct _Unwind_Context *frame, void *argument) {
    Trace *trace = argument;
    int was_interrupted = 0;
    uintptr_t address = _Unwind_GetIPInfo(frame, &was_interrupted);
    if (!address) return _URC_END_OF_STACK;
    // A return address points after the call, and so may belong to the next line or the next function.
    if (!was_interrupted) address--;
    if (is_in_program(address)) {
        put(trace->log, function_name(trace->symbols, address - load_bias()));
        put_number(trace->log, " apus+0x", address - load_bias(), 16);
        put(trace->log, "\n");
    } else {
        backtrace_symbols_fd(&(void *){(void *)address}, 1, trace->log);
    }
    return --trace->frames_left > 0 ? _URC_NO_REASON : _URC_END_OF_STACK;
}

static void put_stack_trace(int log) {
    char thread[16] = {0};
    prctl(PR_GET_NAME, thread);
    put(log, "------ STACK TRACE ------\nBuild id: ");
    put(log, *build_id ? build_id : "none");
    put(log, "\nThread: ");
    put(log, thread);
    put(log, "\n");

    Trace trace = {.log = log, .frames_left = 64, .symbols = map_symbols()};
    _Unwind_Backtrace(put_frame, &trace);
    if (trace.symbols.bytes) {
        munmap((void *)trace.symbols.bytes, trace.symbols.byte_count);
    } else {
        put(log, "The symbols are not installed. `addr2line -fie <symbols file of this build> 0x...` gives the names.\n");
    }
}

// MARK: Handlers

static void put_crash_report(int log, const siginfo_t *cause) {
    put(log, "\n=== APUS BUG REPORT START ===\n");
    put(log, product_name);
    put_number(log, " crashed by signal: ", cause->si_signo, 10);
    if (cause->si_code > 0) {
        put_number(log, "\nAccessing address: 0x", (uintptr_t)cause->si_addr, 16);
    } else {
        put_number(log, "\nKilled by PID: ", cause->si_pid, 10);
    }
    put(log, "\n");
    put_stack_trace(log);
    put(log, "=== APUS BUG REPORT END. `swift demangle` makes the names readable. ===\n");
}

static void handle_crash(int number, siginfo_t *cause, void *context) {
    // The first thread that crashes writes the report and ends the process.
    static atomic_flag has_crashed = ATOMIC_FLAG_INIT;
    if (atomic_flag_test_and_set(&has_crashed)) {
        sleep(10);
    } else if (reports_crashes) {
        int log = open_log();
        put_crash_report(log, cause);
        close_log(log);
        // If a toolchain is installed, Swift's own handler adds source lines on standard error.
        const struct sigaction *former = &former_actions[number];
        if (cause->si_code > 0 && (former->sa_flags & SA_SIGINFO)) former->sa_sigaction(number, cause, context);
    }
    signal(number, SIG_DFL);
    raise(number);
    // The first process of a container ignores that signal. A fault still ends it, because the instruction runs again.
    if (getpid() == 1 && cause->si_code <= 0) _exit(128 + number);
}

static void handle_alarm(int number) {
    int error = errno, log = open_log();
    put_stack_trace(log);
    close_log(log);
    errno = error;
}

void apus_install_reports(const char *product, const char *log_path) {
    product_name = strdup(product);
    path = strdup(log_path);
    find_symbol_paths();

    const int fatal[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGABRT};
    struct sigaction crash = {.sa_sigaction = handle_crash, .sa_flags = SA_SIGINFO | SA_ONSTACK};
    for (size_t index = 0; index < sizeof fatal / sizeof *fatal; index++) {
        sigaction(fatal[index], &crash, &former_actions[fatal[index]]);
    }
    sigaction(SIGALRM, &(struct sigaction){.sa_handler = handle_alarm, .sa_flags = SA_RESTART}, NULL);
}

void apus_report_crashes(bool wanted) { reports_crashes = wanted; }

void apus_add_signal_stack(void) {
    stack_t stack = {.ss_size = 128 << 10};
    stack.ss_sp = mmap(NULL, stack.ss_size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (stack.ss_sp != MAP_FAILED) sigaltstack(&stack, NULL);
}
