"""Machines that boot a fresh Debian with systemd in a container, so that the units run with all their restrictions."""

import os
import shutil
import signal
import subprocess
from pathlib import Path

from hosts import Host, first_process
from products import DIST, ROOT, product, run
from wire import wait_for

ENVIRONMENT = ["env", "-i", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "DEBIAN_FRONTEND=noninteractive"]


def minimal_root() -> Path:
    """Returns a minimal Debian 12, which is kept in .cache."""
    root = (ROOT / ".cache/debian-root").resolve()
    if not root.exists():
        unfinished = root.with_suffix(".new")
        shutil.rmtree(unfinished, ignore_errors=True)
        # In a mount namespace, an interrupted debootstrap leaves nothing mounted.
        options = ["--variant=minbase", "--include=systemd,dbus"]
        run("unshare", "--mount", "debootstrap", *options, "bookworm", unfinished, timeout=900)
        unfinished.rename(root)
    return root


def debian_root() -> Path:
    """The machines have no network, so apt's cache in their root gets the packages that the tests install."""
    root = minimal_root()
    (root / "etc/apt/apt.conf.d/50host").write_text(run("apt-config", "dump", "Acquire") + "\n")
    shutil.copy("/etc/resolv.conf", root / "etc/resolv.conf")
    shutil.copy(product("apus_*.deb"), root / "var/tmp/apus.deb")
    download = "apt-get update && apt-get install -y --download-only /var/tmp/apus.deb redis-server redis-tools"
    run("chroot", root, "sh", "-c", download + " && rm /var/tmp/apus.deb")
    return root


class Machine:
    """A booted copy of the root. Its changes are in memory. Commands begin in /root, which has the packages."""

    def __init__(self, root: Path, host: Host, log: Path) -> None:
        self.host = host
        self._log = log
        self._groups = [parent / host.name for parent in _own_control_groups()]
        for group in self._groups:
            group.mkdir()
        options = ["--register=no", "--keep-unit", "--volatile=overlay", "--link-journal=no", "--console=pipe"]
        options += [f"--machine={host.name}", f"--network-namespace-path={host.namespace}", f"--bind-ro={DIST}:/mnt"]
        with log.open("w") as output:
            self._process = subprocess.Popen(
                ["systemd-nspawn", f"--directory={root}", *options, "--boot"],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                preexec_fn=self._enter_groups,
            )

    def wait_for_boot(self) -> None:
        def has_booted() -> bool:
            assert self._process.poll() is None, self._log.read_text()
            return self.shell("systemctl is-system-running", check=False) in ("running", "degraded")

        wait_for(has_booted, seconds=60, what="the end of the boot")
        self.shell("cp /mnt/*.deb .")

    def shell(self, commands: str, check: bool = True) -> str:
        """Runs commands as root, until the first one fails."""
        enter = ["nsenter", f"--target={first_process(self._process.pid)}", "--mount", "--uts", "--ipc", "--net"]
        return run(*enter, "--pid", *ENVIRONMENT, "bash", "-ec", f"cd\n{commands}", check=check)

    def show(self, unit: str, name: str) -> str:
        """Returns a property of a unit."""
        return self.shell(f"systemctl show --value --property {name} {unit}")

    def log(self, unit: str) -> str:
        return self.shell(f"journalctl --sync; journalctl --output cat --unit {unit}")

    def power_off(self) -> None:
        """Kills all processes of the machine at once."""
        if self._process.poll() is None:
            os.kill(first_process(self._process.pid) or self._process.pid, signal.SIGKILL)
            self._process.wait(30)
        for group in self._groups:
            for folder, _, _ in os.walk(group, topdown=False):
                os.rmdir(folder)

    def _enter_groups(self) -> None:
        for group in self._groups:
            (group / "cgroup.procs").write_text("0")


def _own_control_groups() -> list[Path]:
    """Returns this process's groups in the hierarchies that systemd uses. Each machine needs a group of its own."""
    paths = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    mounts = [("", ""), ("unified", ""), ("systemd", "name=systemd")]
    groups = [Path(f"/sys/fs/cgroup/{mount}{paths[name]}") for mount, name in mounts if name in paths]
    return [group for group in groups if (group / "cgroup.procs").exists()]
