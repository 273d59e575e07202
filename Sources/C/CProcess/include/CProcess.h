// The C functions that only the executable needs: settings of the whole process, and crash reports.
#pragma once

#include <stdbool.h>

/// Whether `sched_setattr`, `setpriority` and `sched_setaffinity` return. Under a filter of system calls, a child
/// process tries them.
bool apus_survives_scheduling(void);

/// Installs the handlers that write a stack trace after a crash, and when a thread gets SIGALRM. Call this once.
/// `log_path` is empty for standard output.
void apus_install_reports(const char *product, const char *log_path);

/// Sets whether a crash is reported.
void apus_report_crashes(bool wanted);

/// Gives the calling thread a second stack, so that an overflow of the first can be reported. It is never freed.
void apus_add_signal_stack(void);

/// Disables transparent huge pages for this process, whatever the system's setting is.
void apus_refuse_huge_pages(void);

/// Copies the strings of the environment to the heap, so that their original memory can be overwritten. Call this once,
/// at the start.
void apus_move_environment(void);
