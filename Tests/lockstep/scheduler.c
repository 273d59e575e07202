// Lets one thread of all processes run at a time. The thread that is due first runs next, and the clock jumps to its time.

#include "world.h"

#include <linux/futex.h>
#include <stdio.h>

World *world;
int my_process;
__thread int my_task;

/// The time that this thread has used since it has last waited.
static __thread Time debt __attribute__((tls_model("initial-exec")));

/// SplitMix64, by Steele, Lea and Flood.
uint64_t next_random(uint64_t *state) {
    uint64_t bits = *state += 0x9e3779b97f4a7c15;
    bits = (bits ^ bits >> 30) * 0xbf58476d1ce4e5b9;
    bits = (bits ^ bits >> 27) * 0x94d049bb133111eb;
    return bits ^ bits >> 31;
}

int64_t draw(int64_t bound) { return next_random(&world->random) % bound; }

void give_up(const char *reason) {
    dprintf(STDERR_FILENO, "lockstep cannot go on: %s\n", reason);
    abort();
}

int add_task(int process) {
    int task = 0;
    while (task < world->task_count && world->tasks[task].exists) task++;
    if (task == most_tasks) give_up("there are too many threads");
    world->task_count = greatest(world->task_count, task + 1);
    world->tasks[task] = (Task){.process = process, .exists = true};
    world->due[task] = world->now + (process == driver ? 0 : 20 * MICROSECOND + draw(100 * MICROSECOND));
    world->keys[task] = key_none;
    return task;
}

void remove_task(int task) {
    world->tasks[task].exists = false;
    world->due[task] = NEVER;
    world->keys[task] = key_none;
    while (world->task_count > 0 && !world->tasks[world->task_count - 1].exists) world->task_count--;
}

/// The C library reuses the stack of a thread only after its end. That must not depend on the real scheduler.
static void await_leaving_thread(void) {
    if (!world->leaving_thread) return;
    while (kernel(SYS_tgkill, world->leaving_process, world->leaving_thread, 0, 0, 0, 0) == 0) {
        kernel(SYS_sched_yield, 0, 0, 0, 0, 0, 0);
    }
    world->leaving_thread = 0;
}

void await_turn(void) {
    Task *task = &world->tasks[my_task];
    if (!task->real_thread) task->real_thread = kernel(SYS_gettid, 0, 0, 0, 0, 0, 0);
    // The main thread ends its process if the supervisor has died.
    struct timespec *limit = task->real_thread == me()->real_id ? &(struct timespec){10} : NULL;
    while (!__atomic_exchange_n(&task->has_turn, 0, __ATOMIC_ACQUIRE)) {
        long result = kernel(SYS_futex, (long)&task->has_turn, FUTEX_WAIT, 0, (long)limit, 0, 0);
        bool is_orphan = result == -ETIMEDOUT && kernel(SYS_kill, world->supervisor, 0, 0, 0, 0, 0) == -ESRCH;
        if (is_orphan) kernel(SYS_exit_group, 1, 0, 0, 0, 0, 0);
    }
    await_leaving_thread();
    world->running_process = me()->real_id;
    world->running_thread = task->real_thread;
}

/// Delivers the packets that arrive before any thread is due, and returns that thread.
static int next_task(void) {
    while (true) {
        int next = -1;
        Time first = NEVER;
        for (int task = 0; task < world->task_count; task++) {
            if (world->due[task] >= first || world->processes[world->tasks[task].process].is_stopped) continue;
            first = world->due[next = task];
        }
        Time arrival = next_packet_time();
        if (least(first, arrival) == NEVER) give_up("all threads wait for ever");
        world->now = greatest(world->now, least(first, arrival));
        if (first < arrival) return next;
        deliver_next_packet();
    }
}

bool pass_turn(void) {
    int next = next_task();
    world->keys[next] = key_none;
    world->switch_count++;
    world->fingerprint = (world->fingerprint ^ world->now ^ (uint64_t)next << 48) * 0x100000001b3;
    if (next == my_task && world->tasks[next].exists) return false;
    __atomic_store_n(&world->tasks[next].has_turn, 1, __ATOMIC_RELEASE);
    kernel(SYS_futex, (long)&world->tasks[next].has_turn, FUTEX_WAKE, 1, 0, 0, 0);
    return true;
}

void park(Key key, Time deadline) {
    debt = 0;
    world->keys[my_task] = key;
    world->due[my_task] = deadline;
    if (pass_turn()) await_turn();
}

void nap(Time duration) { park(key_none, deadline_after(duration)); }

void wake(int process, Key key) {
    bool is_file = key >= 0 && key < most_files;
    for (int task = 0; task < world->task_count; task++) {
        Key awaited = world->keys[task];
        if ((awaited != key && !(is_file && awaited == key_any_file)) || world->tasks[task].process != process) continue;
        Time delay = process == driver ? 0 : (2 * MICROSECOND + draw(30 * MICROSECOND)) * world->processes[process].slowness;
        world->due[task] = least(world->due[task], world->now + delay);
        world->keys[task] = key_none;
    }
}

void spend(Time cost) {
    if (my_process == driver || !world->tasks[my_task].exists) return;
    debt += cost * me()->slowness;
    // A random limit lets the threads of a process overtake each other at any call.
    if (debt >= draw(MILLISECOND)) nap(debt);
}

EXPORT uint64_t lockstep_fingerprint(void) { return world->fingerprint; }
