"""A lab: guests on shared networks. Its state is saved in a directory, so that another process can find and stop it."""

import compileall
import json
import os
import py_compile
import shutil
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from scripts.hostlab.cache import TREE, cache_dir
from scripts.hostlab.errors import LabError
from scripts.hostlab.image import image, why_not
from scripts.hostlab.machine import Guest
from scripts.hostlab.network import Network

MAX_GUESTS = 16
NAMESPACE = "pathmesh-lab"
"""The network namespace of the lab that `./scripts/lab up` starts."""
_PACKAGES = ("agent", "apply", "gossip", "store")
_STATE_FILE = "lab.json"


def common_directory() -> Path:
    """Return the directory of the lab that `./scripts/lab up` starts."""
    return cache_dir() / "up"


def copy_guest_scripts(share: Path) -> None:
    """Replace the directory `share` with one that contains the scripts that the guests run."""
    shutil.rmtree(share, ignore_errors=True)
    shutil.copytree(TREE / "scripts" / "hostlab" / "guest", share / "guest", ignore=shutil.ignore_patterns("__pycache__"))


def copy_code(share: Path, tree: Path = TREE) -> None:
    """Copy the packages of `tree` to the place in `share` from which `guest/pathmesh` runs them."""
    for package in _PACKAGES:
        shutil.copytree(tree / package, share / "code" / package, ignore=shutil.ignore_patterns("__pycache__"))


def populate_share(share: Path, tree: Path = TREE) -> None:
    """Copy the code of `tree` into the directory `share`, so that running guests never see a partly edited source tree.

    Compiling is much faster here than in a guest. A guest with another version of Python adds its own bytecode.
    """
    copy_guest_scripts(share)
    shutil.copy(tree / "packaging" / "pathmesh.service", share)
    copy_code(share, tree)
    compileall.compile_dir(share / "code", quiet=2, invalidation_mode=py_compile.PycInvalidationMode.UNCHECKED_HASH, stripdir=str(share))


class Lab:
    """Guests 1 to N with the tools of one Debian release (or the default one). Their disks are stored under `directory`.

    `share` is a directory that `populate_share` has filled. Labs that use the same one compile the code only once. By default, a lab
    makes its own.
    """

    guest_class = Guest
    network_class = Network

    def __init__(self, directory: Path, namespace: str, release: str = "", share: Path | None = None) -> None:
        self.directory = directory
        self.share = share or directory / "share"
        """The directory that the guests mount as /lab."""
        self._owns_share = share is None
        self._release = release
        self.network = self.network_class(namespace)
        self.guests: list[Guest] = []

    def up(self, names: "list[str]", *, multipathd: bool = True, systemd: bool = False) -> None:
        """Boot one guest per name in parallel and wait until all respond. If one does not, stop them all and raise LabError."""
        reason = self._why_not()
        if reason:
            raise LabError(reason)
        if self.guests:
            raise LabError("the lab is up already", "./scripts/lab down")
        self.directory.mkdir(parents=True, exist_ok=True)
        self.network.open()
        try:
            self._prepare()
            for number, name in enumerate(names, 1):
                guest = self.guest_class(number, name, self.network, self.directory / name, self.share, systemd=systemd)
                self.guests.append(guest)
                self._boot(guest, multipathd=multipathd)
            self.save_state()
            for guest in self.guests:
                guest.wait()
        except BaseException:
            self.down()
            raise

    def down(self) -> None:
        """Kill all guests and remove their networks and disks."""
        for guest in self.guests:
            guest.kill()
        self.network.close()
        self.guests = []
        shutil.rmtree(self.directory, ignore_errors=True)

    def guest(self, number: int) -> Guest:
        """Return the guest with this number. Raises LabError if there is none."""
        for guest in self.guests:
            if guest.number == number:
                return guest
        numbers = ", ".join(str(guest.number) for guest in self.guests)
        raise LabError(f"there is no guest {number}", f"there are {numbers}" if numbers else "./scripts/lab up 3")

    def _why_not(self) -> str:
        return why_not(self._release)

    def _prepare(self) -> None:
        """Provide what the guests need before they boot. The networks exist already."""
        if self._owns_share:
            populate_share(self.share)

    def _boot(self, guest: Guest, *, multipathd: bool) -> None:
        guest.boot(image(self._release), multipathd=multipathd)

    def save_state(self) -> None:
        """Record the guests' processes for `found`. Call it again after a guest has been restarted."""
        guests = [{"number": g.number, "name": g.name, "pid": g.pid, "started": g.started, "systemd": g.systemd} for g in self.guests]
        state = {"namespace": self.network.name, "release": self._release, "guests": guests}
        (self.directory / _STATE_FILE).write_text(json.dumps(state, indent=1))


def found(directory: Path, kind: type[Lab] = Lab) -> Lab | None:
    """Return the lab that another process started in `directory`, or None."""
    try:
        state = json.loads((directory / _STATE_FILE).read_text())
    except FileNotFoundError:
        return None
    lab = kind(directory, state["namespace"], state.get("release", ""))
    for saved in state["guests"]:
        name = saved["name"]
        guest = lab.guest_class(saved["number"], name, lab.network, directory / name, lab.share, saved["pid"], saved["started"])
        guest.systemd = saved.get("systemd", False)
        lab.guests.append(guest)
    return lab


@contextmanager
def running(
    directory: Path,
    names: "list[str]",
    release: str = "",
    *,
    multipathd: bool = True,
    systemd: bool = False,
    kind: type[Lab] = Lab,
    share: Path | None = None,
) -> Iterator[Lab]:
    """Start a lab that is private to this process, and always remove it when the context exits."""
    lab = kind(directory, f"pathmesh-lab-{os.getpid()}-{time.monotonic_ns() % 10**6}", release, share)
    lab.up(names, multipathd=multipathd, systemd=systemd)
    try:
        yield lab
    finally:
        lab.down()
