"""A disk that loses what was not synced, and that fails on request (`disk.c`)."""

import errno
import pathlib
import shutil
import struct
import subprocess

SOURCE = pathlib.Path(__file__).with_name("disk.c")
#: The layout of `struct Control`: calls, first, last, error, writesAreShort.
CONTROL = struct.Struct("5i")
ALL = 2**31 - 1
LOG = "output.log"


def library(folder):
    """Compiles `disk.c`, and returns the path of the library."""
    path = pathlib.Path(folder) / "disk.so"
    if not path.exists():
        compiler = shutil.which("clang") or shutil.which("cc")
        subprocess.run([compiler, "-O1", "-shared", "-fPIC", "-Wall", "-o", path, SOURCE], check=True)
    return path


class Disk:
    """The disk of one server. Its state is in a folder beside the server's folder."""

    def __init__(self, folder, short_writes=False, library_folder=None):
        self.folder = pathlib.Path(folder)
        self.state = self.folder.with_name(self.folder.name + "-disk")
        self.writes_are_short = short_writes
        self.library = library(library_folder or self.folder.parent)
        self.state.mkdir()
        (self.state / "control").write_bytes(bytes(CONTROL.size))
        self.repair()
        self.begin()

    def begin(self):
        """Regards all files that exist now as synced. The server must not be running."""
        shutil.rmtree(self.state / "held", ignore_errors=True)
        (self.state / "held").mkdir()
        lines = []
        for folder in [self.folder, *(path for path in self.folder.rglob("*") if path.is_dir())]:
            lines.append(f"folder {folder.stat().st_ino}")
            lines += [f"entry {path.lstat().st_ino} {path.name}" for path in folder.iterdir()]
            lines += [f"file {path.stat().st_ino} {path.stat().st_size}" for path in folder.iterdir() if path.is_file()]
        (self.state / "synced").write_text("\n".join(lines) + "\n")

    @property
    def environment(self):
        """The environment of a server that uses this disk."""
        return {"LD_PRELOAD": str(self.library), "DISK_FOLDER": str(self.folder), "DISK_STATE": str(self.state)}

    # Faults

    def fail(self, first, last=ALL, error=errno.EIO):
        """Makes the calls `first` to `last` fail, counted from now on."""
        self._control(0, first, last, error)

    def repair(self):
        self._control(0, 0, 0, 0)

    def _control(self, *numbers):
        with open(self.state / "control", "r+b") as file:
            file.write(CONTROL.pack(*numbers, self.writes_are_short))

    @property
    def calls(self):
        """The number of calls since the last `fail` or `repair`."""
        return CONTROL.unpack((self.state / "control").read_bytes())[0]

    # Loss of power

    def lose_power(self, random=None):
        """Restores the synced state of the files. The server must have been killed.

        With `random`, names that were not synced may be left, too. Files may have some of the bytes that were not synced, or
        zeros in their place.
        """
        folders, sizes, lost = self._notes()
        held = self.state / "held"
        for path in self.folder.rglob("*"):
            if path.is_file() and not (link := held / str(path.stat().st_ino)).exists():
                link.hardlink_to(path)

        # Folders and files keep their inodes, by which a server tells its own folder from a copy.
        def restore(inode, folder):
            # The log of the server is not on this disk.
            present = {path.name: path.stat().st_ino for path in folder.iterdir() if path.name != LOG}
            entries = present if random and random.random() < 0.3 else folders.get(inode, {})
            for path in (folder / name for name in present if entries.get(name) != present[name]):
                shutil.rmtree(path) if path.is_dir() else path.unlink()
            for name in sorted(entries.keys() - {LOG}):
                child, path = entries[name], folder / name
                if not (held / str(child)).exists():
                    path.mkdir(exist_ok=True)
                    restore(child, path)
                    continue
                if not path.exists():
                    path.hardlink_to(held / str(child))
                data = path.read_bytes()
                if data != (left := self._after_loss(data, sizes.get(child, 0), random if child not in lost else None)):
                    path.write_bytes(left)

        restore(self.folder.stat().st_ino, self.folder)
        self.begin()

    @staticmethod
    def _after_loss(data, size, random):
        """Returns what is left of a file of which `size` bytes were synced."""
        synced, rest = data[:size], data[size:]
        match random.randrange(3) if random and rest else 0:
            case 1:
                return synced + rest[: random.randrange(len(rest) + 1)]
            case 2:
                return synced + bytes(random.randrange(len(rest) + 1))
        return synced

    def _notes(self):
        """Returns the entries of each folder, the size of each file, and the files with lost data."""
        folders, sizes, lost = {}, {}, set()
        for line in (self.state / "synced").read_text().splitlines():
            kind, inode, *rest = line.split(" ", 2)
            inode = int(inode)
            match kind:
                case "folder":
                    entries = folders[inode] = {}
                case "entry":
                    entries[rest[0]] = inode
                case "file" if inode not in lost or rest[0] == "0":
                    lost.discard(inode)
                    sizes[inode] = int(rest[0])
                case "lost":
                    lost.add(inode)
        return folders, sizes, lost
