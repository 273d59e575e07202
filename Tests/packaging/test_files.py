"""These checks run no server, and so need no root."""

import json
import re
import subprocess

import pytest

from products import DIST, product, run


@pytest.fixture(scope="module")
def tree(tmp_path_factory):
    """The files of the Debian package."""
    folder = tmp_path_factory.mktemp("package")
    run("dpkg-deb", "--extract", product("apus_*.deb"), folder)
    return folder


def test_every_file_has_its_checksum():
    checked = run("sha256sum", "--check", "SHA256SUMS", cwd=DIST).splitlines()

    assert sorted(checked) == sorted(f"{path.name}: OK" for path in DIST.glob("apus*")) and len(checked) == 5


def test_lintian_finds_no_error():
    report = run("lintian", "--fail-on", "error", *DIST.glob("*.deb"))

    assert not re.search(r"(?m)^E: |manual-page|groff", report), report


def test_the_program_is_stripped_and_has_the_version_of_the_package(tree):
    version = run("dpkg-deb", "--field", product("apus_*.deb"), "Version")

    assert f" v={version} " in run(tree / "usr/bin/apus", "--version")
    assert not re.search(r"\.symtab|\.debug_", run("readelf", "--sections", "--wide", tree / "usr/bin/apus"))


def test_the_package_has_the_licences_of_the_static_parts(tree):
    notices = "".join(path.read_text() for path in (tree / "usr/share/doc/apus/licences").iterdir())

    assert "The Apus authors" in notices and "Runtime Library Exception" in notices and "Mike Pall" in notices
    assert "Apache License" in (tree / "usr/share/doc/apus/licences/swift-argument-parser.txt").read_text()


def test_the_package_has_the_files_that_the_guide_links_to(tree):
    guide = tree / "usr/share/doc/apus/docs/install.md"
    targets = re.findall(r"\]\(([^)#]+)", guide.read_text())

    assert "../deploy/compose.yaml" in targets
    assert [target for target in targets if not (guide.parent / target).exists()] == []


def test_the_manual_page_and_the_completions_name_every_command(tree):
    commands = set(re.findall(r"(?m)^(?:Usage:)? +apus ([a-z]+)", run(tree / "usr/bin/apus", "--help")))
    page = run("zcat", tree / "usr/share/man/man1/apus.1.gz")

    assert "server" in commands and all(f"apus {command}" in page for command in commands)
    assert all(commands <= complete(shell, tree, "apus ") for shell in ("bash", "zsh", "fish"))


def complete(shell, tree, line):
    """Returns the words that the shell offers at the end of the line."""
    share, words = tree / "usr/share", " ".join(f"'{word}'" for word in line.split(" "))
    script = {
        "bash": f"""source {share}/bash-completion/completions/apus
            COMP_WORDS=({words}) COMP_CWORD={line.count(" ")}; _apus; printf '%s\\n' "${{COMPREPLY[@]}}" """,
        # zsh completes only in a terminal, so two functions stand for its completion system.
        "zsh": f"""compadd() {{ print -l -- ${{(M)${{@:#--}}:#$PREFIX*}} }}; _files() {{ }}
            words=({words}) CURRENT=$#words PREFIX=$words[-1]; source {share}/zsh/vendor-completions/_apus""",
        "fish": f"source {share}/fish/vendor_completions.d/apus.fish; complete --do-complete '{line}'",
    }[shell]
    output = subprocess.check_output([shell, "-c", script], text=True)
    return {offer.split("\t")[0] for offer in output.splitlines()}


@pytest.mark.parametrize("shell", ["bash", "zsh", "fish"])
@pytest.mark.parametrize(
    "line, expected",
    [
        ("apus ser", {"server"}),
        ("apus cluster re", {"remove", "rebalance", "restore"}),
        ("apus check ", {"aof", "rdb", "backup"}),
        ("apus check aof --fi", {"--fix"}),
        ("apus server --port 7000 --cluster-enab", {"--cluster-enabled"}),
    ],
)
def test_a_shell_completes(tree, shell, line, expected):
    assert complete(shell, tree, line) == expected


@pytest.mark.parametrize("form", ["oci-archive", "docker-archive"])
def test_the_image_is_an_archive_of_both_kinds(form, tmp_path):
    run("skopeo", "copy", f"{form}:{product('*.oci.tar')}", f"dir:{tmp_path}")

    settings = json.loads(run("skopeo", "inspect", "--config", f"dir:{tmp_path}"))["config"]
    assert (settings["User"], settings["StopSignal"]) == ("999:999", "SIGTERM")
