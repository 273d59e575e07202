"""The archive on a system that has nothing but glibc."""

import re
import shutil
import signal
from pathlib import Path

import pytest

from containers import Image
from products import guide_commands, product, run
from wire import wait_for


@pytest.fixture
def unpacked(tmp_path):
    """The folder of the archive, below /opt of an empty root."""
    (tmp_path / "root/opt").mkdir(parents=True)
    run("tar", "-xzf", product("*.tar.gz"), "-C", tmp_path / "root/opt")
    return next((tmp_path / "root/opt").iterdir())


@pytest.fixture
def system(privileges, unpacked):
    """The root with glibc, and a link to the program."""
    root = unpacked.parents[1]
    for path in map(Path, run("dpkg-query", "--listfiles", "libc6").splitlines()):
        if ".so." in path.name and path.is_file():
            (root / path.parent.relative_to("/")).mkdir(parents=True, exist_ok=True)
            shutil.copy(path, root / path.relative_to("/"))
    for name in ("bin", "data", "dev", "etc", "proc"):
        (root / name).mkdir()
    (root / "etc/hosts").touch()
    shutil.chown(root / "data", 1234, 1234)
    (root / "bin/apus").symlink_to("/" / unpacked.relative_to(root) / "bin/apus")
    return Image(root, 1234, 1234, ["apus"], ["server"], ["PATH=/bin"], "/data")


def test_it_needs_no_glibc_after_2_36(unpacked):
    needs = run("readelf", "--version-info", unpacked / "bin/apus", *(unpacked / "lib").iterdir())

    assert max(map(int, re.findall(r"Name: GLIBC_2\.(\d+)", needs))) <= 36


def test_it_has_the_licences_of_its_libraries(unpacked):
    names = {path.name for path in (unpacked / "licences").iterdir()}

    assert {
        "libgeos-c1v5.txt",
        "libjemalloc2.txt",
        "libmicrohttpd12.txt",
        "libssl3.txt",
        "libstdc++6.txt",
        "swift-runtime.txt",
        "Apache-2.0",
        "GPL-3",
    } <= names


def test_it_keeps_keys_through_a_restart(system, unpacked, engine, network):
    host, sample = network.add_host(), f"/opt/{unpacked.name}/apus.conf"
    server = engine.start(system, host, "server", sample)
    wait_for(server.is_ready, what="the start")
    assert (host.cli("SET", "saved", "1"), host.cli("SAVE"), host.cli("SET", "unsaved", "2")) == ("OK",) * 3

    assert server.stop() == 0
    wait_for(engine.start(system, host, "server", sample).is_ready, what="the restart")

    assert host.cli("MGET", "saved", "unsaved").split() == ["1", "2"]


def test_it_carries_the_library_of_the_http_port(system, engine, network):
    host = network.add_host()
    wait_for(engine.start(system, host, "server", "--http-port", "8080").is_ready, what="the start")

    page = run("nsenter", f"--net={host.namespace}", "busybox", "wget", "-Y", "off", "-qO-", "http://127.0.0.1:8080/")

    assert "<title>Apus</title>" in page


def test_its_openssl_serves_tls(system, engine, network):
    key, certificate = system.root / "etc/key.pem", system.root / "etc/certificate.pem"
    run(
        "openssl",
        "req",
        "-x509",
        "-newkey",
        "rsa:2048",
        "-nodes",
        "-subj",
        "/CN=test",
        "-keyout",
        key,
        "-out",
        certificate,
    )
    key.chmod(0o644)
    files = ["--tls-key-file", "/etc/key.pem", "--tls-cert-file", "/etc/certificate.pem", "--tls-auth-clients", "no"]

    server = engine.start(system, network.add_host(), "server", "--port", "0", "--tls-port", "6379", *files)

    wait_for(server.is_ready, what="the start")
    assert server.host.cli("--tls", "--cacert", str(certificate), "PING") == "PONG"


def test_the_guide_resolves_a_crash_report(system, unpacked, engine, network, tmp_path):
    def crash():
        server = engine.start(system, network.add_host())
        wait_for(server.is_ready, what="the start")
        assert server.stop(signal.SIGSEGV) == 128 + signal.SIGSEGV
        return server.log()

    (tmp_path / "report.txt").write_text(report := crash())
    symbols = shutil.copy(product("*.debug"), tmp_path)

    lines = run("bash", "-ec", guide_commands("Reading a crash report")[0], cwd=tmp_path)

    assert "$s11ApusProgram" not in report and re.search(r"\$s11ApusProgram.*ServerProcess\.swift:[1-9]", lines)
    assert re.search(r"Build id: (\w+)", report)[1] in run("readelf", "-n", symbols)
    shutil.copy(symbols, unpacked / "bin/apus.debug")
    assert "$s11ApusProgram" in crash()
