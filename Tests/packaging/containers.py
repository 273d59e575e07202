"""Runs a file system as a container engine does: read-only, with a volume, without privileges, and as process 1."""

import json
import os
import signal
import subprocess
from dataclasses import dataclass
from pathlib import Path

from hosts import Host, first_process
from products import product, run
from wire import wait_for

#: Runs in new namespaces. Its arguments are the root, the volume, the file for /etc/hosts, the host name and a command.
SETUP = """
mount --bind -o ro "$1" "$1"
mount -t proc proc "$1/proc"
mount -t tmpfs tmpfs "$1/dev"
for device in null urandom; do cp -a /dev/$device "$1/dev/"; done
mount --bind "$2" "$1/data"
mount --bind "$3" "$1/etc/hosts"
echo "$4" >/proc/sys/kernel/hostname
shift 4
exec "$@"
"""


@dataclass
class Image:
    root: Path
    user: int
    group: int
    entry_point: list[str]
    default_arguments: list[str]
    environment: list[str]
    folder: str

    @staticmethod
    def unpack(folder: Path) -> "Image":
        """Unpacks the image of ./package, and reads how it wants to be run."""
        run("skopeo", "copy", f"oci-archive:{product('*.oci.tar')}", f"oci:{folder}/layout:test")
        run("umoci", "unpack", "--image", f"{folder}/layout:test", folder / "bundle")
        settings = json.loads(run("skopeo", "inspect", "--config", f"oci:{folder}/layout:test"))["config"]
        root = folder / "bundle/rootfs"
        (root / "etc/hosts").touch()
        user, group = map(int, settings["User"].split(":"))
        assert list(settings["Volumes"]) == ["/data"]
        return Image(
            root, user, group, settings["Entrypoint"], settings["Cmd"], settings["Env"], settings["WorkingDir"]
        )


class Container:
    def __init__(
        self, image: Image, host: Host, volume: Path, names: Path, arguments: list[str], environment: dict[str, str]
    ) -> None:
        """Starts a container whose host name is the name of the volume. A new volume is a copy of the image's /data."""
        self.host = host
        self.volume = volume
        self._image = image
        self._log = volume.with_name(f"{host.name}.log")
        variables = [f"{name}={value}" for name, value in environment.items()]
        self._environment = ["/usr/bin/env", "-i", *image.environment, *variables]
        if not volume.exists():
            run("cp", "-a", image.root / "data", volume)
        command = ["nsenter", f"--net={host.namespace}", "unshare", "--mount", "--uts", "--pid", "--fork"]
        command += ["sh", "-ec", SETUP, "sh", str(image.root), str(volume), str(names), volume.name]
        command += [*self._environment, "/usr/bin/unshare", f"--root={image.root}", f"--wd={image.folder}"]
        command += [*self._identity(), *image.entry_point, *(arguments or image.default_arguments)]
        with self._log.open("w") as log:
            self._process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        wait_for(lambda: self._process.poll() is not None or self._is_set_up(), seconds=60, what="the container's root")

    @property
    def pid(self) -> int:
        pid = first_process(self._process.pid)
        assert pid, f"the container has ended:\n{self.log()}"
        return pid

    def execute(self, *words: str) -> tuple[bool, str]:
        """Runs a program of the image in the container. Returns whether it has succeeded, and its output."""
        enter = ["/usr/bin/nsenter", f"--target={self.pid}", "--net", "--pid", "--root", "--wd", *self._identity()]
        done = subprocess.run([*self._environment, *enter, *words], capture_output=True, text=True, timeout=60)
        return done.returncode == 0, (done.stdout + done.stderr).strip()

    def log(self) -> str:
        return self._log.read_text()

    def is_ready(self) -> bool:
        assert self._process.poll() is None, self.log()
        return "Ready to accept connections" in self.log()

    def wait(self) -> int:
        return self._process.wait(90)

    def stop(self, sign: int = signal.SIGTERM) -> int:
        os.kill(self.pid, sign)
        return self.wait()

    def kill(self) -> None:
        if self._process.poll() is None:
            os.kill(first_process(self._process.pid) or self._process.pid, signal.SIGKILL)
            self.wait()

    def _is_set_up(self) -> bool:
        """Whether process 1 exists and has entered the image. Before that, `execute` would run on this machine."""
        try:
            return Path(f"/proc/{first_process(self._process.pid)}/root").samefile(self._image.root)
        except OSError:
            return False

    def _identity(self) -> list[str]:
        return [f"--setuid={self._image.user}", f"--setgid={self._image.group}"]


class Engine:
    """Starts containers whose volumes are in one folder, and which share their host names."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._names = folder / "hosts"
        self._containers: list[Container] = []
        self.set_names({})

    def set_names(self, addresses: dict[str, str]) -> None:
        lines = [f"{address} {name}\n" for name, address in {"localhost": "127.0.0.1", **addresses}.items()]
        self._names.write_text("".join(lines))
        self._names.chmod(0o644)

    def start(
        self, image: Image, host: Host, *arguments: str, name: str = "node", environment: dict[str, str] | None = None
    ) -> Container:
        """Starts a container. Containers of the same name use the same volume."""
        container = Container(image, host, self._folder / name, self._names, list(arguments), environment or {})
        self._containers.append(container)
        return container

    def end(self) -> None:
        for container in self._containers:
            container.kill()
            print(f"--- log of {container.volume.name} at {container.host.address}\n{container.log()}")
