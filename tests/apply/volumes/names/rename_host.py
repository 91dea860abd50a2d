"""A directory with the layout of a host, for the check of renames."""

from apply.host.run_command import ProgramOutput
from apply.volumes.names.model import Rename
from apply.volumes.names.obstacles import HostRenameCheck

WWID = "36001405000000000000000000000000a"
MOUNTS = "proc/self/mountinfo"


class Host:
    """A host with the map `my-data` (dm-0) and its partition (dm-1), which has the UUID `u1`. It is also its own systemctl."""

    def __init__(self, root):
        self.root = root
        self.state = "running"
        self.units = {}
        self.jobs = ""
        self.status = 0
        self.calls = 0
        self.write(MOUNTS, "")
        self.write("run/systemd/system/.keep", "")
        self.add(0, "my-data", f"mpath-{WWID}")
        self.add(1, "my-data-part1", f"part1-mpath-{WWID}", on=0)
        (root / "dev/disk/by-uuid").mkdir(parents=True)
        (root / "dev/disk/by-uuid/u1").symlink_to("../../dm-1")

    def write(self, name, text):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def add(self, minor, name, uuid, on=None):
        self.write(f"dev/dm-{minor}", "")
        for file, text in {"dev": f"254:{minor}", "dm/name": name, "dm/uuid": uuid}.items():
            self.write(f"sys/block/dm-{minor}/{file}", text)
        if on is not None:
            self.write(f"sys/block/dm-{on}/holders/dm-{minor}", "")

    def mount(self, minor):
        self.write(MOUNTS, f"40 1 254:{minor} / /srv rw - ext4 /dev/dm-{minor} rw\n")

    async def run(self, *argv, **_):
        self.calls += 1
        shown = "\n\n".join(f"Id={unit}\n{self.units.get(unit, 'BoundBy=')}" for unit in argv[4:])
        return ProgramOutput(self.status, {"is-system-running": self.state, "list-jobs": self.jobs, "show": shown}[argv[1]], "")

    async def verdict(self, new="books"):
        return (await HostRenameCheck(self.root, self).verdicts([Rename(WWID, "my-data", new)]))[WWID]
