"""The server behaves on a host whose clock jumps, or that refuses threads, system calls and files."""

import ctypes
import os
import platform
import resource
import socket
import struct
import subprocess
import time

import pytest

from nodes import APUS, free_port, preloading
from wire import command, wait_for, wait_for_value

pytestmark = pytest.mark.apus_only

#: Each refusal or change is in force while the file of its name exists in the server's folder.
HOST = r"""
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
#define REAL(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))
static int is_on(const char *name) {
    int error = errno, exists = access(name, F_OK) == 0;
    errno = error;
    return exists;
}
int pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*body)(void *), void *argument) {
    return is_on("no-threads") ? EAGAIN : REAL(pthread_create)(thread, attributes, body, argument);
}
int fsync(int file) {
    struct stat status;
    if (is_on("no-folder-sync") && !fstat(file, &status) && S_ISDIR(status.st_mode)) return errno = EINVAL, -1;
    struct stat log;
    if (is_on("unsynced") && !fstat(file, &status) && !stat("appendonlydir", &log) && status.st_ino == log.st_ino)
        unlink("unsynced");
    return REAL(fsync)(file);
}
int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = syscall(SYS_clock_gettime, clock, time);
    if (clock == CLOCK_REALTIME && is_on("clock-back")) time->tv_sec -= 3600;
    if (clock == CLOCK_REALTIME && is_on("clock-forward")) time->tv_sec += 3600;
    return result;
}
"""

#: No file can grow, except the log.
FULL_DISK = r"""
#include <errno.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>
ssize_t write(int file, const void *bytes, size_t count) {
    struct stat status;
    if (file > 2 && !fstat(file, &status) && S_ISREG(status.st_mode)) return errno = ENOSPC, -1;
    return syscall(SYS_write, file, bytes, count);
}
"""


@pytest.fixture(scope="module")
def host(tmp_path_factory):
    return preloading(HOST, tmp_path_factory.mktemp("host"))


@pytest.fixture
def hosted(start, workers, host):
    def hosted(*options, switches=(), **keywords):
        node = start("apus", "--enable-debug-command", "yes", *options, workers=workers, start=False, **keywords)
        node.folder.mkdir(parents=True, exist_ok=True)
        for name in switches:
            (node.folder / name).touch()
        return node.start(env=host)

    return hosted


def test_keys_live_for_their_time_after_the_clock_was_set_back(hosted):
    node = hosted()
    keys = [f"lock{i}" for i in range(100)]
    with node.wire() as wire:
        wire.pipeline([("SET", f"old{i}", 1) for i in range(100)])
        (node.folder / "clock-back").touch()

        assert wire.pipeline([("SET", key, "A", "NX", "PX", 30_000) for key in keys]) == ["OK"] * 100
        assert "OK" not in wire.pipeline([("SET", key, "B", "NX", "PX", 30_000) for key in keys])
        assert wire.call("SET", "short", 1, "PX", 100) == "OK"
        wait_for_value(200, lambda: wire.call("DBSIZE"))

        (node.folder / "clock-back").unlink()
        wait_for_value(100, lambda: wire.call("DBSIZE"))


@pytest.mark.parametrize("words", ["BLPOP list 1", "XREAD BLOCK 1000 STREAMS stream $", "WAIT 1 1000"])
def test_a_timeout_ends_although_the_clock_was_set_back(hosted, words):
    node = hosted()
    with node.wire() as wire:
        wire.send(command(*words.split()))
        (node.folder / "clock-back").touch()

        assert not wire.read()


def test_a_pause_ends_although_the_clock_was_set_back(hosted):
    node = hosted()
    node.call("CLIENT", "PAUSE", 500, "WRITE")
    (node.folder / "clock-back").touch()

    assert node.call("SET", "key", 1) == "OK"


def test_a_clock_that_is_set_forward_ends_no_wait_and_no_connection(hosted):
    node = hosted("--timeout", 600, "--repl-diskless-sync-delay", 0)
    replica = hosted("--replicaof", node.host, node.port)
    replica.wait_for_link()
    with node.wire() as blocked, node.wire() as idle:
        blocked.send(command("BLPOP", "list", 600))
        wait_for_value(1, lambda: node.client().info("clients")["blocked_clients"])

        for server in node, replica:
            (server.folder / "clock-forward").touch()

        assert blocked.is_quiet(1.5) and idle.call("PING") == "PONG"
    info = node.client().info()
    assert (info["sync_full"], info["sync_partial_ok"]) == (1, 0) and info["uptime_in_seconds"] < 600
    assert int(node.call("TIME")[0]) - node.call("LASTSAVE") > 3000, "no save has happened"
    assert node.call("SAVE") == "OK"
    assert abs(node.call("LASTSAVE") - int(node.call("TIME")[0])) < 60


class TestWithoutFurtherThreads:
    def test_commands_that_need_one_fail_and_change_nothing(self, hosted):
        node = hosted()
        node.call("SET", "key", "value")
        node.call("SAVE")
        (node.folder / "no-threads").touch()

        for words in ("CONFIG", "SET", "appendonly", "yes"), ("DEBUG", "RELOAD", "NOSAVE"):
            assert "no further thread" in node.call(*words)

        assert node.call("CONFIG", "GET", "appendonly") == [b"appendonly", b"no"]
        assert node.call("GET", "key") == b"value"

    def test_replication_begins_when_a_thread_can_start(self, hosted, start):
        primary, replica = start("apus", "--repl-diskless-sync-delay", 0), hosted()
        (replica.folder / "no-threads").touch()

        assert replica.call("REPLICAOF", primary.host, primary.port) == "OK"
        replica.wait_for_log("Replication is delayed")
        (replica.folder / "no-threads").unlink()

        replica.wait_for_link()

    def test_a_cluster_node_still_saves_its_slots(self, hosted):
        node = hosted(cluster=True)
        time.sleep(0.3)
        (node.folder / "no-threads").touch()

        node.add_slots(5, 9)

        wait_for(lambda: " 5-9" in (node.folder / "nodes.conf").read_text())
        assert node.call("PING") == "PONG"

    def test_the_start_fails_with_the_reason(self, start, host):
        node = start("apus", start=False)
        node.folder.mkdir(parents=True, exist_ok=True)
        (node.folder / "no-threads").touch()

        assert node.launch(env=host).wait() == 1
        assert "no further thread" in node.log()


def test_files_are_saved_where_folders_cannot_be_synced(hosted):
    node = hosted("--appendonly", "yes", cluster=True, switches=["no-folder-sync"])

    assert [node.call("SAVE"), node.call("CLUSTER", "SAVECONFIG")] == ["OK", "OK"]


def test_a_start_syncs_the_names_that_a_killed_server_may_have_left_unsynced(hosted, host):
    node = hosted("--appendonly", "yes")
    node.kill()
    (node.folder / "unsynced").touch()

    node.start(env=host)

    assert not (node.folder / "unsynced").exists()


def forbid_scheduling():
    """Lets the kernel end the process at sched_setaffinity, sched_setattr and setpriority, as systemd does."""
    load_number, skip_unless, answer, kill, allow = 0x20, 0x15, 6, 0x80000000, 0x7FFF0000
    steps = [(load_number, 0, 0, 0)]
    for number in {"x86_64": (203, 314, 141), "aarch64": (122, 274, 140)}[platform.machine()]:
        steps += [(skip_unless, 0, 1, number), (answer, 0, 0, kill)]
    steps.append((answer, 0, 0, allow))
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    program = ctypes.create_string_buffer(struct.pack("HP", len(steps), ctypes.addressof(code)))
    no_new_privileges, set_seccomp, prctl = 38, 22, ctypes.CDLL(None).prctl
    assert prctl(no_new_privileges, 1, 0, 0, 0) == prctl(set_seccomp, 2, program, 0, 0) == 0


def test_the_server_survives_a_filter_of_system_calls(start, workers):
    node = start("apus", "--server_cpulist", "0", workers=workers, start=False).start(preexec_fn=forbid_scheduling)

    assert node.call("RPUSH", "list", *range(20_000)) == len(node.call("LRANGE", "list", 0, -1))
    node.call("BGSAVE")

    node.wait_for_log("Background saving terminated with success")
    assert "The CPU list '0' is ignored" in node.log()


def test_a_server_that_nobody_can_reach_ends(start):
    without_address = start("apus", "--bind", "-192.0.2.200", start=False).launch()
    without_files = start("apus", start=False)
    without_files.prefix = ["setpriv", "--bounding-set", "-sys_resource"] if os.geteuid() == 0 else []
    without_files.launch(preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (20, 20)))

    assert (without_address.wait(), without_files.wait()) == (1, 1)
    assert "not listen anywhere" in without_address.log() and "'ulimit -n' of 20" in without_files.log()


def test_bind_takes_a_name(start):
    assert start("apus", "--bind", "localhost").call("PING") == "PONG"


def test_a_file_that_exceeds_the_limit_of_the_process_fails_the_save(start, workers):
    node = start("apus", "--rdbcompression", "no", workers=workers, start=False)
    node.start(preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_FSIZE, (1 << 20, 1 << 20)), restore_signals=True)
    node.call("SET", "key", "x" * (2 << 20))

    assert node.call("SAVE").startswith("ERR")
    assert node.call("STRLEN", "key") == 2 << 20 and "File too large" in node.log()


def test_a_server_starts_on_a_full_disk(start):
    node = start("apus", "--appendonly", "yes", "--appendfsync", "always")
    assert node.call("SET", "key", 1) == "OK"
    node.stop()

    node.start(env=preloading(FULL_DISK, node.folder))

    assert node.call("GET", "key") == b"1"


def test_a_missing_folder_for_nodes_conf_is_no_corruption(start):
    node = start("apus", "--cluster-config-file", "missing/nodes.conf", cluster=True, start=False).launch()

    assert node.wait() == 1
    assert "No such file or directory" in node.log() and "corrupted" not in node.log()


def test_a_request_after_urgent_data_is_answered(start, workers):
    node = start("apus", workers=workers)
    with socket.create_connection((node.host, node.port), timeout=10) as client:
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        node.pause()
        for data, flags in (b"PING\r\n", 0), (b"!", socket.MSG_OOB), (b"PING\r\n", 0):
            client.send(data, flags)
        node.resume()

        assert client.makefile("rb").read(14) == b"+PONG\r\n" * 2


@pytest.mark.parametrize("count", [65, 128])
def test_there_may_be_more_workers_than_partitions(start, count):
    node = start("apus", "--io-threads", count)
    time.sleep(0.3)

    assert [node.call("INCR", "key") for _ in range(count)][-1] == count
    assert node.client().info("server")["shards"] == count


def test_settings_of_an_included_file_stay_removed_after_a_rewrite(start, tmp_path):
    texts = {
        "masterauth": "a",
        "masteruser": "b",
        "replica-announce-ip": "c",
        "availability-zone": "d",
        "requirepass": "e",
    }
    node = start("apus", start=False)
    lines = [f"replicaof 127.0.0.1 {free_port()}", "user default on >p ~* &* +@all", *map(" ".join, texts.items())]
    (tmp_path / "more.conf").write_text("\n".join(lines))
    (tmp_path / "redis.conf").write_text(f"port {node.port}\ninclude {tmp_path}/more.conf\n")
    node.options = [str(tmp_path / "redis.conf")]
    changes = [("CONFIG", "SET", name, "") for name in texts] + [("ACL", "SETUSER", "default", "nopass")]
    with node.start().wire() as wire:
        assert set(wire.pipeline([("AUTH", "p"), ("REPLICAOF", "NO", "ONE"), *changes, ("CONFIG", "REWRITE")])) == {
            "OK"
        }

    node.restart()

    assert node.call("ROLE")[0] == b"master"
    assert node.client().config_get(*texts) == dict.fromkeys(texts, "")


def test_a_relative_include_is_found_after_the_directory_has_changed(start, tmp_path):
    for name in "first", "second":
        (tmp_path / name).mkdir()
    (tmp_path / "first/more.conf").write_text("hz 23\n")
    node = start("apus", start=False)
    main = tmp_path / "redis.conf"
    main.write_text(f"port {node.port}\nenable-protected-configs yes\ndir {tmp_path}/first\ninclude more.conf\n")
    node.options = [str(main)]
    node.start()
    assert [node.call("CONFIG", "SET", "dir", tmp_path / "second"), node.call("CONFIG", "REWRITE")] == ["OK", "OK"]

    node.restart()

    assert node.client().config_get("hz", "dir") == {"hz": "23", "dir": str(tmp_path / "second")}


@pytest.mark.parametrize("encoding, end", [("utf-8-sig", "\r\n"), ("utf-16", "\r\n"), ("utf-8", "\r")])
def test_the_acl_file_may_come_from_any_editor(start, tmp_path, encoding, end):
    lines = ["# Our users", "user default off", "user\tann on >sésame\t~* +@all", ""]
    (tmp_path / "users.acl").write_bytes(end.join(lines).encode(encoding))

    with start("apus", "--aclfile", tmp_path / "users.acl").wire() as wire:
        assert wire.call("PING").startswith("NOAUTH")
        assert wire.pipeline([("AUTH", "ann", "sésame"), ("SET", "key", 1)]) == ["OK", "OK"]


def test_an_error_in_the_acl_file_names_the_rule_and_the_cause(start, tmp_path):
    (tmp_path / "users.acl").write_text("user ann on +@jsno\nuser bob on # Bob\n")

    node = start("apus", "--aclfile", tmp_path / "users.acl", start=False).launch()

    assert node.wait() == 1
    assert "users.acl:1: Unknown command or category name in ACL ('+@jsno')" in node.log()
    assert "A comment must have" in node.log()


def test_an_error_in_the_acl_file_names_the_word_but_no_password(start, tmp_path):
    lines = {
        "user a on allkyes": ":1: Syntax error ('allkyes', perhaps for 'allkeys')",
        "user b on %X~key": ":2: Syntax error ('%X~key')",
        "user c on >my hidden ~*": ":3: Syntax error (word 5,",
        "user d (~key >hidden)": ":4: Syntax error (word 3,",
        "usr e on": "username ('usr', perhaps for 'user')",
        ">hidden": "username (word 1,",
        "user f <hidden": "does not exist (word 3,",
    }
    (tmp_path / "users.acl").write_text("\n".join(lines))

    node = start("apus", "--aclfile", tmp_path / "users.acl", start=False).launch()

    assert node.wait() == 1 and "hidden" not in node.log()
    assert [text for text in lines.values() if text not in node.log()] == []


def test_curly_quotes_around_a_secret_get_a_warning(start, tmp_path):
    (tmp_path / "secret").write_text("“hidden”\n")
    node = start("apus", "--masterauth", "“hidden”", "--cluster-secret-file", tmp_path / "secret", cluster=True)
    assert node.log().count("curly quotes") == 2

    with node.wire() as wire:
        assert wire.call("ACL", "SETUSER", "ann", ">‘hidden’", ">it’s hidden") == "OK"
        assert wire.call("ACL", "SETUSER", "bob", ">it’s hidden") == "OK"
        assert wire.call("CONFIG", "SET", "requirepass", "“hidden”".encode("cp1252")) == "OK"

    wait_for(lambda: "'requirepass' has curly quotes" in node.log())
    assert node.log().count("curly quotes") == 4 and "hidden" not in node.log()


def test_the_text_of_a_client_adds_no_line_to_info_or_the_log(start):
    node = start("apus", "--availability-zone", "zone-a")

    node.call("EVAL", "redis.log(redis.LOG_WARNING, ARGV[1]) return redis.error_reply('LIMIT: no')", 0, "a\r\nforged")

    info = node.client().info()
    assert (info["errorstat_LIMIT_"], info["availability_zone"]) == ({"count": 1}, "zone-a")
    assert "a  forged\n" in node.log()
    assert node.call("REPLCONF", "ip-address", "a\r\nrole:forged").startswith("ERR")


@pytest.mark.parametrize(
    "words, beginning",
    [
        (["--version"], "Apus server v="),
        (["check", "rdb", "--help"], "Usage: apus check rdb "),
        (["check", "aof", "-h"], "Usage: apus check aof "),
    ],
)
def test_the_program_explains_itself(words, beginning):
    assert subprocess.run([APUS[0], *words], capture_output=True, text=True, check=True).stdout.startswith(beginning)
