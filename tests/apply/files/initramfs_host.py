"""A fake host with an initramfs, whose files have known modification times."""

import os
from pathlib import Path

from apply.cells.published_finding import publish_notes, read_notes
from apply.files.host_paths import HostPaths
from apply.files.initramfs import Initramfs
from store.codes.distributions import with_initramfs_command
from store.codes.finding import decode_note

HOOK = "cp /etc/multipath.conf $DESTDIR/etc/\ncp /etc/multipath/wwids $DESTDIR/etc/multipath/\n"
ALIAS = 'multipaths {\n\tmultipath {\n\t\twwid "3600a"\n\t\talias "system"\n\t}\n}\n'


class InitramfsHost:
    """A fake host whose clock advances one second per write."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.now = 1_700_000_000
        self.paths = HostPaths(root / "etc" / "multipath", root / "state")
        self.paths.conf_dir.mkdir(parents=True)
        self.image = root / "boot" / "initrd.img-6.1"
        self.hook = root / "usr/share/initramfs-tools/hooks/multipath"
        self.drop_in = self.paths.conf_dir / "90-pathmesh.conf"
        self.write(self.hook, HOOK)
        self.write(self.paths.wwids)
        self.write(self.drop_in)

    def write(self, path: Path, text: str = "x") -> None:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        self.pass_time(path)

    def pass_time(self, *paths: Path) -> None:
        self.now += 1
        for path in (*paths, self.paths.conf_dir):
            os.utime(path, (self.now, self.now))

    def note(self) -> str:
        return "\n".join(publish_notes(Initramfs(self.paths, self.root, "6.1").notes())[0])

    def hint(self, code: str) -> str:
        """Return the hint that a peer shows for the note with this code."""
        notes = map(decode_note, read_notes(*publish_notes(Initramfs(self.paths, self.root, "6.1").notes())))
        return next(with_initramfs_command(note.advice, note.parameter("command")).text for note in notes if note.code == code)


def boot_from_lun(host: InitramfsHost, name: str, uuid: str = "mpath-3600a") -> None:
    """Build the image, and boot with `name` as the root device. /dev has no such name, as after multipathd has renamed the map."""
    host.write(host.image)
    host.write(host.root / "proc/stat", f"cpu 1\nbtime {host.now + 1}\n")
    host.write(host.root / "proc/cmdline", f"root=/dev/mapper/{name} ro")
    host.write(host.root / "proc/self/mountinfo", f"30 1 253:0 / / rw - ext4 /dev/mapper/{name} rw\n")
    host.write(host.root / "sys/block/dm-0/dm/uuid", uuid)
    (host.root / "sys/dev/block").mkdir(parents=True)
    (host.root / "sys/dev/block/253:0").symlink_to("../../block/dm-0")
