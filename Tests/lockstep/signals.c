// Notices crashes and readings of the tick counter, and delivers the signals that the driver sends.

#include "world.h"

#include <execinfo.h>
#include <signal.h>
#include <sys/prctl.h>

static const int fatal_signals[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGABRT};
/// The handlers that the program has installed for the fatal signals.
static struct sigaction program_actions[NSIG];
static bool is_caught[NSIG];

static void print_stack(int number) {
    void *frames[64];
    backtrace_symbols_fd(frames, backtrace(frames, COUNT(frames)), STDERR_FILENO);
}

static void handle_fatal_signal(int number, siginfo_t *cause, void *context) {
    bool is_protection_fault = number == SIGSEGV && cause->si_code == SI_KERNEL;
    if (is_protection_fault && emulate_tick_counter(((ucontext_t *)context)->uc_mcontext.gregs)) return;
    // The report of a crash names the sender of the signal.
    if (cause->si_code == SI_TKILL) cause->si_pid = getpid();
    if (program_actions[number].sa_flags & SA_SIGINFO) {
        program_actions[number].sa_sigaction(number, cause, context);
    } else {
        print_stack(number);
    }
    _exit(128 + number);
}

EXPORT int sigaction(int number, const struct sigaction *action, struct sigaction *former) {
    if (number <= 0 || number >= NSIG || !is_caught[number]) return REAL(sigaction)(number, action, former);
    if (former) *former = program_actions[number];
    if (action) program_actions[number] = *action;
    return 0;
}

void catch_signals(void) {
    // The supervisor sends this signal to a thread that keeps its turn.
    REAL(sigaction)(SIGUSR2, &(struct sigaction){.sa_handler = print_stack}, NULL);
    if (my_process == driver) return;
    struct sigaction action = {.sa_sigaction = handle_fatal_signal, .sa_flags = SA_SIGINFO | SA_ONSTACK};
    for (int index = 0; index < COUNT(fatal_signals); index++) {
        REAL(sigaction)(fatal_signals[index], &action, NULL);
        is_caught[fatal_signals[index]] = true;
    }
    if (prctl(PR_SET_TSC, PR_TSC_SIGSEGV) != 0) give_up("the tick counter cannot be trapped");
}

EXPORT int sigwait(const sigset_t *signals, int *number) {
    while (!me()->pending_signal) park(key_signal, NEVER);
    *number = me()->pending_signal;
    me()->pending_signal = 0;
    return 0;
}

/// The process must take the signal with `sigwait`.
EXPORT void lockstep_signal(int process, int number) {
    world->processes[process].pending_signal = number;
    wake(process, key_signal);
}
