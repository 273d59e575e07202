"""Each system call can be refused. The server then works without it, fails the command that needs it, or ends with a
reason. It never crashes or hangs, and it keeps what it has saved. docs/internals/host.md lists the calls.
"""

import contextlib
import re

import pytest

from nodes import preloading
from wire import Closed, Error, wait_for

pytestmark = pytest.mark.apus_only

#: The server does all of its work without these.
OPTIONAL = """epoll_pwait2 fchmod getrusage madvise prctl prlimit64 sched_getaffinity sched_setaffinity
sched_setattr sched_yield setpriority sigaltstack statfs sync_file_range sysinfo uname unlink utimensat""".split()
#: Some commands, or the start, need these.
NEEDED = """bind chdir connect epoll_create1 epoll_ctl eventfd2 fcntl fdatasync flock fsync ftruncate getcwd getpeername
getsockname getsockopt listen lseek mkdir newfstatat readlink rename setsockopt socket""".split()

#: Lets the kernel refuse the call that REFUSED_CALL names: at once, or with REFUSES_LATER when `refuse` exists.
FILTER = r"""
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>
static int number_of(const char *name) { CASES return -1; }
static void refuse(int has_threads) {
    struct sock_filter steps[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ, number_of(getenv("REFUSED_CALL")), 0, 1),
        BPF_STMT(BPF_RET, SECCOMP_RET_ERRNO | EPERM),
        BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
    };
    if (syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, has_threads, &(struct sock_fprog){4, steps})) abort();
}
static void *refuse_later(void *unused) {
    sigset_t all;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, NULL);
    while (access("refuse", F_OK)) usleep(2000);
    refuse(SECCOMP_FILTER_FLAG_TSYNC);
    mknod("refusing", 0100644, 0);
    return NULL;
}
__attribute__((constructor)) static void begin(void) {
    pthread_t thread;
    prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    if (getenv("REFUSES_LATER")) pthread_create(&thread, NULL, refuse_later, NULL); else refuse(0);
}
"""
CASE = '\n#ifdef SYS_{0}\nif (!strcmp(name, "{0}")) return SYS_{0};\n#endif\n'

WORK = [
    ("SET", "large", "x" * (9 << 20)),
    ("DEL", "large"),
    ("RPUSH", "{a}list", *range(20_000)),
    ("SORT", "{a}list", "STORE", "{a}sorted"),
    ("EVAL", "return 1", 0),
    ("INFO", "everything"),
    ("SAVE",),
    ("BGREWRITEAOF",),
    ("CONFIG", "SET", "maxclients", 5000),
    ("MEMORY", "PURGE"),
]


@pytest.fixture(scope="module")
def environment(tmp_path_factory):
    cases = "".join(map(CASE.format, OPTIONAL + NEEDED))
    source = "#include <sys/stat.h>" + FILTER.replace("CASES", cases)
    return preloading(source, tmp_path_factory.mktemp("filter"))


def work(node):
    """Returns the replies to WORK; None if the server does not serve the connection."""
    with contextlib.suppress(Closed, ConnectionError), node.wire() as wire:
        return [wire.call(*words) for words in WORK]


@pytest.mark.parametrize("is_late", [False, True], ids=["at the start", "later"])
@pytest.mark.parametrize("call", OPTIONAL + NEEDED)
def test_a_refusal_neither_crashes_the_server_nor_costs_data(start, environment, call, is_late):
    node = start("apus", "--appendonly", "yes", workers=2)
    assert node.call("SET", "key", "saved") == "OK"
    node.stop()
    node.output.unlink()

    node.launch(env=environment | {"REFUSED_CALL": call} | ({"REFUSES_LATER": "yes"} if is_late else {}))
    wait_for(lambda: node.process.poll() is not None or "Ready to accept" in node.log(), 20)
    if is_late:
        (node.folder / "refuse").touch()
        wait_for((node.folder / "refusing").exists)
    replies = work(node)

    if call in OPTIONAL:
        assert replies and not any(isinstance(reply, Error) for reply in replies)
    if node.process.poll() is not None:
        # Without SO_REUSEADDR, the port is still in use.
        assert node.process.returncode == 1 and re.search("not permitted|already in use", node.log())
    node.kill()
    assert node.start().call("GET", "key") == b"saved"
