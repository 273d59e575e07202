"""Tests the library of lockstep with small Python programs. Where Linux can run one, too, both must print the same."""

import platform
import subprocess
import sys
import tempfile
import textwrap

import pytest

import supervisor
from supervisor import Broken, supervise
from swarm.main import Campaign
from swarm.options import parse_arguments
from swarm.run import Result

pytestmark = pytest.mark.skipif(platform.machine() != "x86_64", reason="lockstep needs x86-64")

PRELUDE = """
import errno, math, os, random, select, shutil, socket, struct, sys, threading, time
from pathlib import Path
from worlds.virtual import DiskCall, VirtualWorld
from worlds.world import Links

def connected():
    listener, client = socket.create_server(("127.0.0.2", 0)), socket.socket()
    client.bind(("127.0.0.3", 0))
    client.connect(listener.getsockname())
    return client, listener.accept()[0]

def outcome(call, *arguments):
    time.sleep(0.05)
    try:
        return call(*arguments)
    except OSError as error:
        return errno.errorcode.get(error.errno, "timeout")
"""
WORLD = """
folder = Path(sys.argv[1])
world = VirtualWorld(folder, [])

def tool(program, *words):
    world.server, output = [shutil.which(program)], folder / "output"
    output.write_text("")
    code = world.start_tool(program, words, output, output).wait(10)
    print(code, output.read_text().partition("\\n")[0])
"""


@pytest.fixture
def run(tmp_path_factory):
    def run(program, seed=1):
        folder = tmp_path_factory.mktemp("lockstep")
        supervise(["-c", PRELUDE + WORLD + textwrap.dedent(program), str(folder)], seed, folder)
        return (folder / "driver.log").read_text().splitlines()

    return run


SOCKETS = {
    "an orderly end": """
        a, b = connected()
        a.sendall(b"last words"); a.close()
        print([outcome(b.recv, count) for count in (4, 99, 99)], [outcome(b.send, b"x") for _ in range(2)])
    """,
    "an end with unread bytes": """
        a, b = connected()
        b.sendall(b"unread"); time.sleep(0.05); a.close()
        print([outcome(b.recv, 9), outcome(b.recv, 9), outcome(b.send, b"x")])
    """,
    "a reset": """
        a, b = connected()
        a.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0)); a.close()
        print([outcome(b.send, b"x"), outcome(b.send, b"x"), outcome(b.getpeername)])
    """,
    "half a connection": """
        a, b = connected()
        a.shutdown(socket.SHUT_WR); b.sendall(b"reply")
        print([outcome(b.recv, 9), outcome(a.recv, 9, socket.MSG_PEEK), outcome(a.recv, 9), outcome(a.send, b"x")])
    """,
    "ports": """
        listener = socket.create_server(("127.0.0.2", 0))
        address = listener.getsockname()
        print(outcome(socket.socket().bind, address))
        listener.close()
        print(outcome(socket.socket().connect, address), outcome(socket.create_connection, address, 1))
    """,
    "edges and levels": """
        for edge in 0, select.EPOLLET:
            (a, b), epoll = connected(), select.epoll()
            epoll.register(b, select.EPOLLIN | select.EPOLLRDHUP | edge)
            steps = [lambda: None, lambda: a.send(b"ab"), lambda: b.recv(1), lambda: b.recv(1), a.close, b.close]
            print([[events for _, events in (step(), outcome(epoll.poll, 0))[1]] for step in steps])
    """,
    "a full buffer": """
        a, b = connected()
        data, received = random.Random(1).randbytes(20 << 20), bytearray()
        writer = threading.Thread(target=lambda: (a.sendall(data), a.close()))
        writer.start(); time.sleep(0.2)
        print(writer.is_alive())
        while part := b.recv(random.randrange(1, 99999)):
            received += part
        print(received == data)
    """,
}


@pytest.mark.parametrize("name", SOCKETS)
def test_sockets_behave_as_those_of_linux(run, name):
    program = f"import sys; sys.path[:] = {sys.path!r}\n{PRELUDE}{textwrap.dedent(SOCKETS[name])}"
    real = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True, timeout=60)
    assert run(SOCKETS[name]) == real.stdout.splitlines() != []


def test_a_day_passes_at_once_and_threads_wake_in_the_order_of_their_times(run):
    lines = run("""
        for hours in 24, 1, 5:
            threading.Timer(3600 * hours, lambda: print(round(world.seconds / 3600))).start()
    """)
    assert lines == ["1", "5", "24"]


def test_the_seed_decides_the_delays_and_the_random_bytes(run):
    program = "a, b = connected(); a.send(b'x'); b.recv(1); print(world.fingerprint); print(os.urandom(8).hex())"
    first, again, other = (run(program, seed) for seed in (1, 1, 2))
    assert first == again and set(first).isdisjoint(other)


def test_a_partition_holds_bytes_back_in_one_direction_and_loses_none(run):
    lines = run("""
        a, b = connected()
        b.settimeout(10)
        with world.dropping([Links(["127.0.0.3"], ["127.0.0.2"])]):
            a.send(b"one "); b.send(b"back"); a.send(b"two")
            print(outcome(b.recv, 9), outcome(a.recv, 9))
        print(b.recv(9))
        with world.delaying([Links(["127.0.0.3"], ["127.0.0.2"])], 2):
            start = world.seconds; a.send(b"x"); b.recv(1)
            print(round(world.seconds - start, 2))
    """)
    assert lines == ["timeout b'back'", "b'one two'", "2.0"]


def test_a_tool_cannot_see_or_change_files_outside_the_folder_of_the_run(run, tmp_path):
    (tmp_path / "left").write_text("by another run")
    lines = run(f"""
        other = {str(tmp_path)!r}
        tool("cat", other + "/left")
        tool("ls", other)
        tool("touch", other + "/new")
        tool("mkdir", other + "/new")
        tool("unlink", other + "/left")
    """)
    assert all(line.endswith("No such file or directory") for line in lines[:2]), lines
    refusal = "134 lockstep cannot go on: {} lies outside the folder of the run"
    assert lines[2:] == [refusal.format(tmp_path / name) for name in ("new", "new", "left")]
    assert [path.name for path in tmp_path.iterdir()] == ["left"]


def test_a_tool_has_its_working_directory_and_its_temporary_files_in_the_folder_of_the_run(run):
    folder, *lines = run("print(folder); tool('pwd'); tool('printenv', 'TMPDIR'); tool('mkdir', 'tmp/new')")
    assert lines == [f"0 {folder}", f"0 {folder}/tmp", "0 "]


PRINT_INODES = """
#include <stdio.h>
#include <sys/stat.h>
int main(void) {
    struct stat status[3];
    if (stat("/dev/null", &status[0]) || lstat("tmp", &status[1]) || fstat(1, &status[2])) return 1;
    for (int index = 0; index < 3; index++) printf("%lu ", status[index].st_ino);
}
"""


def test_inode_numbers_differ_and_have_the_same_length(run, tmp_path):
    subprocess.run(["gcc", "-x", "c", "-o", tmp_path / "inodes", "-"], input=PRINT_INODES, text=True, check=True)
    code, *numbers = run(f"tool({str(tmp_path / 'inodes')!r})")[0].split()
    assert code == "0" and [len(number) for number in set(numbers)] == [19, 19, 19]


def test_a_repetition_that_differs_ends_the_output_with_the_lines(capsys, monkeypatch, tmp_path):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    endings = iter(["early", "late"])

    def runner(draw, kept):
        (kept / "merged.log").write_text(f"start\nsame\n{(ending := next(endings))}\n")
        return Result(draw, [], fingerprint=ending)

    assert Campaign("lockstep", parse_arguments(["--seed", "7", "--twice", "--no-shrink"]), runner).carry_out() == 1
    assert capsys.readouterr().out.splitlines()[-5:-1] == [
        "FAILED seed 7: the repetition has the fingerprint late, and its log differs in line 3",
        "E   both:   same",
        "E   first:  early",
        "E   second: late",
    ]


def test_a_thread_that_blocks_outside_the_library_ends_the_run_with_its_stack(run, monkeypatch):
    monkeypatch.setattr(supervisor, "LONGEST_TURN_SECONDS", 3)
    with pytest.raises(Broken, match=r"(?s)has kept its turn.*this stack.*select"):
        run("select.select([], [], [])")
