// Writes stack traces to the log from signal handlers. A handler must not allocate memory, so Swift cannot do this.
#define _GNU_SOURCE
#include "CProcess.h"

#include <elf.h>
#include <errno.h>
#include <execinfo.h>
#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

static const char *product_name, *path;
static atomic_bool reports_crashes;
static struct sigaction former_actions[NSIG];

// MARK: Output

static int open_log(void) { return *path ? open(path, O_WRONLY | O_CREAT | O_APPEND, 0644) : STDOUT_FILENO; }

static void close_log(int log) {
    if (*path) close(log);
}

static void put(int log, const char *text) { (void)!write(log, text, strlen(text)); }

static void put_number(int log, const char *label, uintptr_t number, unsigned radix) {
    char digits[24] = {0}, *first = digits + sizeof digits - 1;
    do *--first = "0123456789abcdef"[number % radix];
    while (number /= radix);
    put(log, label);
    put(log, first);
}

// MARK: Stack traces

/// Returns the name of the function at `address`, or NULL. `program` is the mapped file of this program. The ELF symbol
/// table is read here, because the C library only knows the names of exported functions.
static const char *function_name(const char *program, uintptr_t address) {
    const Elf64_Ehdr *header = (const void *)program;
    const Elf64_Shdr *sections = (const void *)(program + header->e_shoff);
    address -= getauxval(AT_ENTRY) - header->e_entry;
    for (const Elf64_Shdr *section = sections; section < sections + header->e_shnum; section++) {
        if (section->sh_type != SHT_SYMTAB) continue;
        const Elf64_Sym *symbol = (const void *)(program + section->sh_offset);
        for (size_t left = section->sh_size / sizeof *symbol; left > 0; left--, symbol++) {
            if (ELF64_ST_TYPE(symbol->st_info) == STT_FUNC && address - symbol->st_value < symbol->st_size) {
                return program + sections[section->sh_link].sh_offset + symbol->st_name;
            }
        }
    }
    return NULL;
}

static void put_stack_trace(int log) {
    char thread[16] = {0};
    prctl(PR_GET_NAME, thread);
    put(log, "------ STACK TRACE ------\nThread: ");
    put(log, thread);
    put(log, "\n");

    int file = open("/proc/self/exe", O_RDONLY);
    size_t byte_count = lseek(file, 0, SEEK_END);
    char *program = mmap(NULL, byte_count, PROT_READ, MAP_PRIVATE, file, 0);
    void *frames[64];
    int count = backtrace(frames, sizeof frames / sizeof *frames);
    for (int index = 0; index < count; index++) {
        // Subtracts 1, because a return address points after the call, and so may be past the end of the function.
        const char *name = program == MAP_FAILED ? NULL : function_name(program, (uintptr_t)frames[index] - 1);
        put(log, name ? name : "?");
        put(log, " ");
        backtrace_symbols_fd(frames + index, 1, log);
    }
    if (program != MAP_FAILED) munmap(program, byte_count);
    close(file);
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
    void *frame;
    backtrace(&frame, 1);  // The first call loads a library, which a handler must not do.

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
