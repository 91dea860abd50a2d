"""The users of a booting guest's LUNs, and the check that a step has harmed none of them.

| LUN | user | how the user names its device |
|--|--|--|
| `ledger` | a mount and a writer | the map's link in /dev/disk/by-id, as the manual advises |
| `sliced` | a mounted partition and a writer | the file system's UUID |
| `vault` | a crypttab volume, its mount and a writer | /dev/mapper/vault |
| `archive` | an automount that is armed but not mounted | the file system's UUID |
| `swap` | a swap area | its label |
| `pool` | a logical volume, its mount and a writer | /dev/data/volume |
| `fenced` | a volume group with an active volume | the map's name in /dev/mapper, in LVM's `global_filter` |

The check asks only systemd, LVM and the kernel, and never Pathmesh.
"""

import time
from collections.abc import Collection, Iterator
from contextlib import contextmanager

from scripts.cluster.lost_writes import judging_writes
from scripts.cluster.nodes import wait_for
from scripts.hostlab.booting.array import PORTALS
from scripts.hostlab.booting.host import STEPS, Boot
from scripts.hostlab.booting.lab import BootingLab
from scripts.hostlab.network import Net

SECONDS = 180
"""The limit of every wait. It is generous, because a busy machine slows a guest down severalfold."""

_FILE_SYSTEM = """
file_system() { # DEVICE SOURCE [OPTION]
    mkfs.ext4 -q -U "$(uuid)" "$1"
    udevadm trigger --settle "$1"
    echo "$2 $MOUNT ext4 _netdev${3:+,$3} 0 2" >> /etc/fstab
}
"""
_SETUPS = {
    "ledger": "file_system $MAP $MAP",
    "sliced": "add_partition; file_system $MAP_PARTITION UUID=$(uuid)",
    "vault": """
        (umask 077; echo "a key" > /etc/vault.key)
        cryptsetup luksFormat -q --type luks1 --pbkdf-force-iterations 1000 $MAP /etc/vault.key
        echo "plain /dev/mapper/vault /etc/vault.key luks,_netdev" >> /etc/crypttab
        systemctl enable remote-cryptsetup.target
        systemctl start systemd-cryptsetup@plain
        file_system /dev/mapper/plain /dev/mapper/plain
    """,
    "archive": "file_system $MAP UUID=$(uuid) x-systemd.automount",
    "swap": "mkswap -L paging $MAP; udevadm trigger --settle $MAP",
    "pool": "vgcreate data $MAP; lvcreate -n volume -L 16M data; file_system /dev/data/volume /dev/data/volume",
    "fenced": "vgcreate machines $MAP; lvcreate -n disk -L 8M machines",
}
_SWAP_UNIT = "dev-disk-by\\x2dlabel-paging.swap"
_UNITS = {
    "ledger": ("srv-ledger.mount", "writer@ledger.service"),
    "sliced": ("srv-sliced.mount", "writer@sliced.service"),
    "vault": ("systemd-cryptsetup@plain.service", "srv-vault.mount", "writer@vault.service"),
    "archive": ("srv-archive.automount",),
    "swap": (_SWAP_UNIT,),
    "pool": ("srv-pool.mount", "writer@pool.service"),
    "fenced": (),
}
_UNIT_FILES = {
    "writer@.service": """
[Unit]
RequiresMountsFor=/srv/%i
[Service]
ExecStart=/usr/bin/python3 -IS /lab/guest/keep_writing.py /srv/%i/data /run/%n.count
[Install]
WantedBy=multi-user.target
""",
    # With the default dependencies, as for an entry in fstab, the boot would wait for this area before it starts the network.
    _SWAP_UNIT: """
[Unit]
DefaultDependencies=no
After=open-iscsi.service
Conflicts=umount.target
[Swap]
What=/dev/disk/by-label/paging
[Install]
WantedBy=multi-user.target
""",
}
_FENCED_VOLUME = "machines/disk"
_DAEMONS = ("multipathd.service", "iscsid.service", "systemd-udevd.service")
_MAY_STOP = ("pathmesh.service", "systemd-fsckd.service")
"""Some steps stop the agent. The progress display of fsck in Debian 12 exits when it is idle."""
LUNS = tuple(_SETUPS)


class Bystanders:
    """The LUNs of a lab's only guest, and their users. A LUN is called by its key in the table above, whatever its map's name is."""

    def __init__(self, lab: BootingLab) -> None:
        [self.host] = lab.hosts
        self.guest = self.host.guest
        self.array = lab.array
        self.target = lab.array.add_target("data", len(LUNS))
        self.wwids = {lun: self.target.wwid(number) for number, lun in enumerate(LUNS, 1)}
        self._in_use: set[str] = set()
        self._expected: set[str] = set()

    def shell(self, commands: str) -> str:
        return self.guest.run(f"set -e\n{commands}", seconds=SECONDS).out

    def attach(self) -> None:
        """Log in to the array, and wait for the maps. The host must already allow the LUNs."""
        self._run_steps(LUNS[0], "records; log_in")
        self.wait_for_paths()

    def paths(self) -> str:
        """Return a line with the WWID and the state of each path."""
        return self.shell("multipathd show paths raw format '%w %t'")

    def wait_for_paths(self) -> None:
        def are_active() -> bool:
            paths = self.paths()
            return all(paths.count(f"{self.wwids[lun]} active") == len(PORTALS) for lun in LUNS)

        wait_for("each map has all its paths", are_active, SECONDS, 1)
        self.shell("udevadm settle")

    def create(self) -> None:
        """Create and start all users. They also start at every boot."""
        for name, text in _UNIT_FILES.items():
            self.guest.write(f"/etc/systemd/system/{name}", text)
        self.shell(f"echo DefaultDeviceTimeoutSec={SECONDS} >> /etc/systemd/system.conf")
        for lun, commands in _SETUPS.items():
            self._run_steps(lun, commands)
        self.guest.run(["systemctl", "enable", _SWAP_UNIT, *_writers(LUNS)], seconds=SECONDS)
        self.filter_by_name()
        self.start(*LUNS)

    def filter_by_name(self, first_rule: str = "") -> None:
        """Make LVM accept `fenced` only by the name that it has now, or by `first_rule`. Other LUNs match no pattern, and pass."""
        rules = [first_rule, f'"a|^/dev/mapper/{self.names()["fenced"]}$|"', f'"r|{self.wwids["fenced"]}|"']
        self.guest.write("/etc/lvm/lvm.conf", f"devices {{\n global_filter = [ {', '.join(filter(None, rules))} ]\n}}\n")

    def start(self, *luns: str) -> None:
        """Start the users of these LUNs, as an admin would."""
        self._assert_nothing_ended()
        self.guest.run(["systemctl", "start", *_units(luns)], seconds=SECONDS)
        self._in_use.update(luns)
        self._expect_current_state()

    def stop(self, *luns: str) -> None:
        """Stop the users of these LUNs, as an admin would."""
        self._assert_nothing_ended()
        self.guest.run(["systemctl", "stop", *_units(luns)], seconds=SECONDS)
        self._in_use.difference_update(luns)
        self._expect_current_state()

    def reboot(self) -> None:
        """Reboot the guest. The boot must start all users, and stop none of them."""
        self._assert_nothing_ended()
        assert self.host.reboot() is Boot.MULTI_USER
        self.host.wait_ready()
        self._in_use.update(LUNS)
        self._expect_current_state()
        stopped = self.shell("journalctl -b -o cat --output-fields=UNIT JOB_TYPE=stop").split()
        assert not set(stopped) & set(_units(LUNS)), stopped
        self.wait_for_paths()

    def grow(self, luns: Collection[str], mebibytes: int) -> None:
        """Grow LUNs on the array. The links are cut meanwhile, so that no write meets an offline LUN."""
        for net in (Net.SAN_A, Net.SAN_B):
            self.host.cut(net)
        for lun in luns:
            self.array.grow(self.target, LUNS.index(lun) + 1, mebibytes)
        for net in (Net.SAN_A, Net.SAN_B):
            self.host.restore(net)

    def names(self) -> dict[str, str]:
        """Return the name that the kernel has for each LUN's map."""
        listing = self.shell("dmsetup info -c --noheadings -o uuid,name")
        by_uuid = dict(line.split(":") for line in listing.splitlines())
        return {lun: by_uuid.get(f"mpath-{self.wwids[lun]}", "") for lun in LUNS}

    @contextmanager
    def unharmed_by(self, step: str) -> Iterator[None]:
        """Assert afterwards that no unit has stopped or restarted, no mount has ended, LVM sees its volumes, and no write has failed.

        The check also runs if the step has failed, because harm is the more important result.
        """
        began = time.monotonic()
        try:
            yield
        finally:
            self.shell("udevadm settle")
            stalled = self._stalled_writers()
            print(f"{time.monotonic() - began:5.1f} s: {step}", flush=True)
            self._assert_nothing_ended(step)
            with judging_writes():
                assert not stalled, f"{step} has blocked: {', '.join(stalled)}"

    @judging_writes()
    def _assert_nothing_ended(self, step: str = "the previous step") -> None:
        ended = sorted(self._expected - self._state())
        assert not ended, f"{step} has ended: {', '.join(ended)}"

    def _expect_current_state(self) -> None:
        stalled = self._stalled_writers()
        self._expected = self._state()
        inactive = set(_units(self._in_use)) - self._expected
        assert not inactive, f"not active: {sorted(inactive)}"
        assert _FENCED_VOLUME in self._expected, "LVM does not see the group behind its filter"
        assert not stalled, f"not writing: {stalled}"

    def _state(self) -> set[str]:
        """Return the active units, the runs of the users and the daemons, the mounts, the swap areas and the filtered volume."""
        state = set()
        # multipathd's unit is `reloading` during a reconfigure. A restart would change the time at which the unit became active.
        types = "service,socket,target,mount,automount,swap"
        units = self.shell(f"systemctl list-units --plain --no-legend --state=active,reloading -t {types}")
        for line in units.splitlines():
            unit, _loaded, _active, _detail, job, *_ = line.split()
            # systemd lists a swap area once for each link to its device, and a rename changes these links.
            is_swap_link = unit.endswith(".swap") and unit != _SWAP_UNIT
            if job != "stop" and not is_swap_link and unit not in _MAY_STOP:
                state.add(unit)
        runs = self.guest.run(["systemctl", "show", "-p", "Id,ActiveEnterTimestampMonotonic", *_DAEMONS, *_units(self._in_use)]).out
        state.update(" ".join(run.split()) for run in runs.split("\n\n"))
        state.update(self.shell("findmnt -rn -t ext4,autofs -o TARGET,ID,MAJ:MIN,OPTIONS; cut -d ' ' -f 1 /proc/swaps").splitlines())
        state.update(self.shell("lvs --readonly --noheadings -o lv_full_name -S vg_name=machines").split())
        return state

    def _stalled_writers(self) -> list[str]:
        """Wait until each writer has begun and completed another write, or one has stopped. Return those that have not written."""
        writers = _writers(self._in_use)
        before = self._write_counts(writers)
        deadline = time.monotonic() + SECONDS
        while True:
            time.sleep(0.5)
            counts = self._write_counts(writers)
            stalled = [writer for writer in writers if counts[writer] < before[writer] + 2]
            if not stalled or time.monotonic() > deadline or self.guest.run(["systemctl", "is-active", *stalled], check=False).code:
                return stalled

    def _write_counts(self, writers: list[str]) -> dict[str, int]:
        listing = self.guest.run("stat -c '%n %s' /run/*.count", check=False).out
        sizes = dict(line.split() for line in listing.splitlines())
        return {writer: int(sizes.get(f"/run/{writer}.count", 0)) for writer in writers}

    def _run_steps(self, lun: str, commands: str) -> None:
        variables = {"NAME": lun, "WWID": self.wwids[lun], "TARGET": self.target.iqn, "PORTAL_A": PORTALS[0], "PORTAL_B": PORTALS[1]}
        self.guest.run(f"{STEPS}{_FILE_SYSTEM}{commands}", env=variables, seconds=SECONDS)


def _units(luns: Collection[str]) -> list[str]:
    return [unit for lun in luns for unit in _UNITS[lun]]


def _writers(luns: Collection[str]) -> list[str]:
    return [unit for unit in _units(luns) if unit.startswith("writer@")]
