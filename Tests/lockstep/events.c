// Merges the logs of all nodes, and wakes the driver at the event for which it waits.
//
// An event is a line such as "a3 log Failover election won", "a3 rename /folder/nodes.conf" or "recover send ". The lines
// of the merged log are in the order of their time, because only one thread runs.

#include "world.h"

#include <fnmatch.h>
#include <stdio.h>

/// The driver gives each process the merged log under this descriptor.
enum { merged_log = 9 };

void announce(const char *verb, const char *text, size_t byte_count) {
    if (my_process == driver) return;
    char event[600];
    *event = 0;
    bool has_woken_driver = false;
    for (Cue *cue = world->cues; cue < world->cues + COUNT(world->cues); cue++) {
        if (!cue->exists || !cue->countdown) continue;
        if (!*event) snprintf(event, sizeof event, "%s %s %.*s", me()->name, verb, (int)least(byte_count, 500), text);
        if (fnmatch(cue->pattern, event, FNM_EXTMATCH) != 0 || --cue->countdown) continue;
        cue->process = my_process;
        wake(driver, key_cue);
        has_woken_driver = true;
    }
    if (has_woken_driver) nap(MICROSECOND);
}

void log_output(const char *bytes, size_t byte_count) {
    static bool is_within_line;
    if (!me()->is_logged || !byte_count) return;
    char prefix[40];
    int length = snprintf(prefix, sizeof prefix, "%10.6f %-4s ", (double)(world->now - BOOT_TIME) / SECOND, me()->name);
    if (!is_within_line) kernel(SYS_write, merged_log, (long)prefix, length, 0, 0, 0);
    kernel(SYS_write, merged_log, (long)bytes, byte_count, 0, 0, 0);
    is_within_line = bytes[byte_count - 1] != '\n';
    announce("log", bytes, byte_count);
}

/// Waits for the nth event from now on that fits the pattern of `fnmatch`. Its thread stands still until the driver waits.
EXPORT int lockstep_add_cue(const char *pattern, int number) {
    int index = 0;
    while (index < COUNT(world->cues) && world->cues[index].exists) index++;
    if (index == COUNT(world->cues)) give_up("there are too many cues");
    world->cues[index] = (Cue){.countdown = number, .exists = true};
    snprintf(world->cues[index].pattern, sizeof world->cues[index].pattern, "%s", pattern);
    return index;
}

/// Returns the name of the process that has caused the event; NULL if it has not come within this time.
EXPORT const char *lockstep_await_cue(int index, Time limit) {
    Cue *cue = &world->cues[index];
    for (Time deadline = deadline_after(limit); cue->countdown && world->now < deadline;) park(key_cue, deadline);
    return cue->countdown ? NULL : world->processes[cue->process].name;
}

EXPORT void lockstep_remove_cue(int index) { world->cues[index].exists = false; }
