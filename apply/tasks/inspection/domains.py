"""The names, states and disks in the files of libvirt's QEMU domains. All calls block.

The files can contain passwords, so neither a result nor an error quotes anything else. libvirtd is never asked, because it can hang.

libvirt replaces a running domain's state file after each change. Its pair of state and reason, and its job, give the `RunState`:

    state and reason                                  migration job    result
    running, for any reason                           any              RUNNING
    paused: user, ioerror                             none             PAUSED
    paused: user, ioerror                             in or out        OTHER
    paused: migration, from snapshot                  no job at all    PAUSED
    paused: starting up, migration, post-copy, ...    any other        OTHER
    shutdown, crashed, pmsuspended                    any              OTHER

The source of a migration pauses before the destination runs, also with post-copy. A guest that was paused before its migration keeps its
reason at the source, and gets the reason `user` at the destination. Only the job distinguishes that from two copies.
A guest that was saved while it was paused keeps the reason `migration` after its restore, and waits for an admin.
"""

import errno
from collections.abc import Sequence
from enum import Enum, auto
from pathlib import Path
from typing import NamedTuple
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

from apply.tasks.inspection.libvirt import devices_of
from apply.volumes.inventory.processes import LIBVIRT_STATE
from store.errors import UsageError
from store.limits import limit
from store.text_decoding import replace_unprintable

_DEFINITIONS = "etc/libvirt/qemu"
_MANAGED_SAVES = "var/lib/libvirt/qemu/save"
_NOT_EXCLUSIVE = ("readonly", "shareable", "transient")
"""The elements of a disk that several guests may have. The writes to a transient disk go to a temporary overlay."""


class RunState(Enum):
    """What a domain's process may do to its disks."""

    RUNNING = auto()
    PAUSED = auto()
    """It writes again as soon as an admin resumes it."""
    OTHER = auto()


class Domain(NamedTuple):
    """One domain. Only one with a state file has the fields after `other_disks`."""

    name: str
    uuid: str
    disks: Sequence[str]
    """The paths of the devices and image files that only this guest may write to."""
    other_disks: Sequence[str] = ()
    """The paths of its shared and read-only disks, and of all backing files."""
    pid: str = ""
    number: str = ""
    """The ID that libvirt has given to this start of the domain."""
    state: RunState = RunState.OTHER
    has_io_error: bool = False
    """Whether libvirt still knows that an I/O error has paused it."""
    is_paused: bool = False
    """Whether it is paused for any reason, also for a migration or a save."""
    is_arriving: bool = False
    """Whether it is the destination of a migration."""


def guest_name(file: Path) -> str:
    """Return the name of the domain of a file, as the lists of guests have it."""
    return replace_unprintable(file.stem[: limit("guest_name_chars")])


def state_files(root: Path) -> list[Path]:
    """Return the state files of the started domains. Raises OSError."""
    return [file for file in _entries(root / LIBVIRT_STATE) if file.suffix == ".xml"]


def autostart_files(root: Path) -> list[Path]:
    """Return the definitions of the domains that the next boot starts, including those of `virsh autostart --once`. Raises OSError."""
    names = {link.name.removesuffix(".once") for link in _entries(root / _DEFINITIONS / "autostart")}
    return [root / _DEFINITIONS / name for name in sorted(names) if name.endswith(".xml")]


def read_domain(file: Path, root: Path) -> Domain | None:
    """Return the domain in a state file or a definition, or None if the file does not exist. Raises UsageError."""
    try:
        top = ElementTree.parse(file).getroot()
        definition = top.find("domain") if top.tag == "domstatus" else top
        if definition is None:
            raise ValueError
        domain = Domain(guest_name(file), definition.findtext("uuid", "").strip()[:36], *_disks(definition, root))
    except FileNotFoundError:
        return None
    except (OSError, ElementTree.ParseError, ValueError, LookupError):
        raise UsageError(f"libvirt's file of the guest {guest_name(file)} cannot be read") from None
    is_paused = top.get("state") == "paused"
    return domain._replace(
        pid=top.get("pid", ""),
        number=definition.get("id", ""),
        state=_run_state(top),
        has_io_error=is_paused and top.get("reason") == "ioerror",
        is_paused=is_paused,
        is_arriving=top.find("job[@async='migration in']") is not None,
    )


def has_managed_save(root: Path, name: str) -> bool:
    """Return whether `virsh managedsave` may have left an image, from which the domain's next start restores it."""
    try:
        (root / _MANAGED_SAVES / f"{name}.save").lstat()
    except OSError as error:
        return error.errno not in (errno.ENOENT, errno.ENOTDIR)
    return True


def _entries(directory: Path) -> list[Path]:
    try:
        return sorted(directory.iterdir())
    except FileNotFoundError:
        return []


def _run_state(status: Element) -> RunState:
    if status.get("state") == "running":
        return RunState.RUNNING
    reason = status.get("reason") if status.get("state") == "paused" else ""
    jobs = {job.get("async", "none") for job in status.iterfind("job")} - {"none"}
    if reason in ("user", "ioerror") and not any(job.startswith("migration") for job in jobs):
        return RunState.PAUSED
    # The QEMU driver writes its jobs beside `monitor`. Without that part of the file, a missing job proves nothing.
    is_idle = not jobs and status.find("monitor") is not None
    return RunState.PAUSED if reason in ("migration", "from snapshot") and is_idle else RunState.OTHER


def _disks(definition: Element, root: Path) -> tuple[list[str], list[str]]:
    """Return the paths of the exclusive disks, and those of the others."""
    exclusive: list[str] = []
    others: list[str] = []
    for disk in definition.iterfind("devices/disk"):
        is_removable = disk.get("device", "disk") not in ("disk", "lun")
        is_exclusive = not is_removable and all(disk.find(name) is None for name in _NOT_EXCLUSIVE)
        for source in disk.iterfind("source"):
            (exclusive if is_exclusive else others).extend(devices_of(source, root))
        for backing in disk.iterfind("backingStore"):
            others.extend(devices_of(backing, root))
    return exclusive, others
