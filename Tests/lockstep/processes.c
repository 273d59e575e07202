// Lets processes join and leave the world.
//
// Environment: LOCKSTEP_WORLD is the descriptor of the shared memory. The driver has LOCKSTEP_SEED and LOCKSTEP_FOLDER.
// Each other process has LOCKSTEP_TASK, the result of `lockstep_add_process`.

#include "world.h"

#include <stdio.h>
#include <sys/mman.h>

static int add_process(const char *name) {
    if (world->process_count == most_processes) give_up("there are too many processes");
    Process *process = &world->processes[world->process_count];
    *process = (Process){.slowness = 1, .random = next_random(&world->random)};
    snprintf(process->name, sizeof process->name, "%s", name);
    return add_task(world->process_count++);
}

/// The tasks stay until the real threads are gone, because these could take the turn of a new thread in their place.
static void end_process(int process, bool resets) {
    for (int task = 0; task < world->task_count; task++) {
        if (world->tasks[task].process != process) continue;
        world->due[task] = NEVER;
        world->keys[task] = key_none;
    }
    close_files_of(process, resets);
    world->processes[process].has_ended = true;
    wake(driver, key_end);
}

void leave_world(void) {
    if (!world || my_process == driver || me()->has_ended) return;
    // The locks on files must be free before any other thread runs.
    kernel(SYS_close_range, 3, ~0U, 0, 0, 0, 0);
    end_process(my_process, false);
    pass_turn();
}

EXPORT void _exit(int code) {
    leave_world();
    while (true) kernel(SYS_exit_group, code, 0, 0, 0, 0, 0);
}

/// It is registered before the handlers of the program, and so runs after them.
static void finish_exit(int code, void *unused) {
    fflush(NULL);
    _exit(code);
}

static void create_world(uint64_t seed) {
    world->now = BOOT_TIME;
    world->random = seed;
    world->supervisor = getppid();
    snprintf(world->folder, sizeof world->folder, "%s", getenv("LOCKSTEP_FOLDER") ?: "");
    world->file_count = 1;
    world->latency = (20 << draw(5)) * MICROSECOND;
    world->tasks[add_process("driver")].has_turn = 1;
}

__attribute__((constructor)) static void join_world(void) {
    const char *descriptor = getenv("LOCKSTEP_WORLD"), *task = getenv("LOCKSTEP_TASK"), *seed = getenv("LOCKSTEP_SEED");
    if (!descriptor || !(task || seed)) give_up("only ./test lockstep can load this library");
    if (!task && REAL(ftruncate)(atoi(descriptor), sizeof(World)) != 0) give_up("there is no shared memory");
    World *shared = mmap(NULL, sizeof(World), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_NORESERVE, atoi(descriptor), 0);
    if (shared == MAP_FAILED) give_up("the shared memory cannot be mapped");
    world = shared;
    if (task) my_task = atoi(task);
    else create_world(strtoull(seed, NULL, 10));
    my_process = world->tasks[my_task].process;
    me()->real_id = kernel(SYS_getpid, 0, 0, 0, 0, 0, 0);
    catch_signals();
    on_exit(finish_exit, NULL);
    await_turn();
}

// MARK: For the driver

/// Returns the task of the main thread. The driver must start the process before it waits for anything.
EXPORT int lockstep_add_process(const char *name, bool is_logged) {
    int task = add_process(name);
    world->processes[world->tasks[task].process].is_logged = is_logged;
    return task;
}

EXPORT int lockstep_process_of(int task) { return world->tasks[task].process; }

/// The real process must have ended. With `resets`, its connections lose the bytes that are still on their way.
EXPORT void lockstep_remove_process(int process, bool resets) {
    if (!world->processes[process].has_ended) end_process(process, resets);
    for (int task = 0; task < world->task_count; task++) {
        if (world->tasks[task].exists && world->tasks[task].process == process) remove_task(task);
    }
}

/// Returns whether the process has ended within this time.
EXPORT bool lockstep_await_end(int process, Time limit) {
    Time deadline = deadline_after(limit);
    while (!world->processes[process].has_ended && world->now < deadline) park(key_end, deadline);
    return world->processes[process].has_ended;
}

EXPORT void lockstep_stop(int process, bool is_stopped) {
    world->processes[process].is_stopped = is_stopped;
    if (is_stopped) return;
    // Its threads go on in a random order, and not in that of their deadlines.
    for (int task = 0; task < world->task_count; task++) {
        if (world->tasks[task].process != process || world->due[task] > world->now) continue;
        world->due[task] = world->now + draw(100 * MICROSECOND);
    }
}

EXPORT void lockstep_slow_down(int process, int factor) { world->processes[process].slowness = factor; }
