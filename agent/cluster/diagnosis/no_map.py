"""Why a LUN has no map, and the step that creates it. This is information, and never a problem. This module does no I/O."""

from collections.abc import Iterator, Mapping, Sequence
from enum import Enum, auto
from typing import NamedTuple

from apply.cells.unmapped import Cause, Obstacle, UnmappedGroup
from apply.files.render import DROP_IN_NAMES
from apply.options.posix_regex import exact_pattern
from apply.reconcile.maps.sizes import rescan_command
from store.codes.precautions import CHECK_NAMES
from store.errors import abbreviate_list
from store.shell import in_sentence, shell_command

_MAIN_FILE = "/etc/multipath.conf"
_LOG = "If the map stays missing, read `journalctl -u multipathd`"
_TURN_ON_NATIVE = (
    "For native multipath, remove nvme_core.multipath=N from the kernel's command line, or the option from /etc/modprobe.d and the "
    "initramfs. Then reboot when the host is empty. That applies to all namespaces, so their maps end, and their devices get other names"
)
_CAUSES = frozenset(cause.value for cause in Cause)


class Entry(Enum):
    """What the cluster's configuration says about a LUN."""

    NONE = auto()
    ENABLED = auto()
    DISABLED = auto()
    PROXMOX = auto()
    """Proxmox VE manages its map."""
    RETIRED = auto()


class UnmappedLun(NamedTuple):
    """A LUN on one node. `name` is its WWID, or a placeholder for several LUNs. `group` is None if the node has not examined it."""

    name: str
    group: UnmappedGroup | None
    devs: Sequence[str] = ()
    entry: Entry = Entry.NONE
    managed_nodes: Mapping[str, UnmappedGroup | None] = {}
    """Empty in monitor mode. Otherwise all managed nodes that lack the map, because a change of the configuration acts on each."""


class NoMap(NamedTuple):
    """The codes of the causes, the causes in words, and the step. Without a cause, nothing that Pathmesh knows forbids the map."""

    causes: tuple[str, ...]
    why: str
    step: str


def explain_no_map(lun: UnmappedLun) -> NoMap:
    """Return the explanation. The step creates no map without first naming all that must be stopped or changed."""
    group = lun.group
    groups = lun.managed_nodes or {"": group}
    if lun.entry is Entry.RETIRED:
        retire = shell_command("pathmesh", "lun", "retire", lun.name)
        return NoMap(("retired",), "the LUN was retired", f"Do not create a map. Run `{retire}` again, and follow its advice on unmapping")
    if group is None:
        step = "Run `pathmesh audit --refresh` and ask again"
        return NoMap(("unknown",), "the node has not reported why", step)
    causes = [obstacle.cause for obstacle in group.obstacles]
    reasons = list(map(_describe, group.obstacles))
    if group.users:
        causes.append(Cause.IN_USE.value)
        reasons.append(f"a path is in use ({in_sentence('; '.join(group.users))})")
    refusal = _refusal(lun, group, groups)
    step = refusal or _step(lun, group, groups)
    if group.native_is_off:
        causes.insert(0, Cause.NATIVE_OFF.value)
        reasons.insert(0, "native NVMe multipath is turned off by nvme_core.multipath=N")
        step = refusal or f"{_TURN_ON_NATIVE}. {step}"
    why = ", and ".join(reasons) or "nothing in the host's settings forbids it"
    return NoMap(tuple(dict.fromkeys(causes)), why, step)


def blacklist_reason(group: UnmappedGroup | None) -> str:
    """Return the blacklist rules that exclude a LUN in words, or an empty string."""
    obstacles = group.obstacles if group is not None else ()
    return ", and ".join(_describe(obstacle) for obstacle in obstacles if obstacle.cause == Cause.BLACKLIST)


def _describe(obstacle: Obstacle) -> str:
    match obstacle.cause:
        case Cause.NO_DAEMON:
            return "multipath-tools is not installed" if obstacle.value == "not-installed" else "multipathd is not running"
        case Cause.BLACKLIST if obstacle.place:
            return f"the blacklist rule {obstacle.value} in {obstacle.place} excludes it"
        case Cause.BLACKLIST:
            return f"the blacklist rule {obstacle.value} excludes it, which is built in or was loaded before the files changed"
        case Cause.MISSING_PROPERTY:
            return f"its paths lack the udev property {obstacle.value}, which multipathd requires"
        case Cause.ALLOW_LIST:
            return f"its WWID is not in the allow-list /etc/multipath/wwids, which find_multipaths {obstacle.value} requires"
        case Cause.SIZES_DIFFER:
            return f"its paths differ in size ({obstacle.value})"
    return f"the node reports {obstacle.cause}"


def _refusal(lun: UnmappedLun, own: UnmappedGroup, groups: Mapping[str, UnmappedGroup | None]) -> str:
    """Return the step for a LUN to which no command may give a map, or an empty string."""
    for node, group in groups.items():
        if group is not None and group.is_boot_disk:
            return f'{node or "The host"} boots from this disk, so do not create the map now. Follow "Boot from SAN" in the manual'
        if group is not None and group.manager:
            return f"{group.manager} may manage this disk{_on(node)}. Leave the map to it, or first stop it from using the disk"
    if lun.entry is Entry.PROXMOX:
        return "Proxmox VE manages this map, so do not create it by hand. Check the LUN's entry there, and read `journalctl -u multipathd`"
    if not _CAUSES.issuperset(obstacle.cause for obstacle in own.obstacles):
        return "Ask on that node, which runs a later version of Pathmesh"
    return ""


def _step(lun: UnmappedLun, group: UnmappedGroup, groups: Mapping[str, UnmappedGroup | None]) -> str:
    actions = [*_precautions(groups), *(action for obstacle in group.obstacles for action in _remedies(lun, obstacle))]
    if not lun.managed_nodes and _needs_reconfigure(group):
        actions.append(CHECK_NAMES)
    is_cluster_wide = bool(lun.managed_nodes) and lun.entry is not Entry.ENABLED
    actions.append(f"run `{_creating_command(lun, group)}`{'' if is_cluster_wide else ' on that node'}")
    first, *others = actions
    sentences = [f"If the LUN should have a map, {'first ' if others else ''}{first}", *(f"Then {action}" for action in others)]
    return ". ".join([*sentences, *([] if group.obstacles else [_LOG])])


def _precautions(groups: Mapping[str, UnmappedGroup | None]) -> Iterator[str]:
    for node, group in sorted(groups.items()):
        if group is None or group.unknown:
            yield f"make sure that nothing uses or names a path{_on(node)} ({group.unknown if group else 'the node has not reported that'})"
        if group is not None and group.users:
            yield f"stop all that uses a path{_on(node)} ({in_sentence('; '.join(group.users))})"
        if group is not None and group.named_in:
            files = in_sentence(" and ".join(group.named_in))
            yield f"change {files}{_on(node)} to name the map, and keep its user stopped until the map exists"


def _remedies(lun: UnmappedLun, obstacle: Obstacle) -> Iterator[str]:
    match obstacle.cause:
        case Cause.NO_DAEMON:
            yield "set up and start multipathd, which also claims all other disks that its settings allow"
        case Cause.SIZES_DIFFER:
            devs = [dev for dev in lun.devs if dev.startswith("sd") and dev.isalpha()]
            rescan = f" with `{rescan_command(devs)}`" if devs else ""
            yield f"rescan the paths{rescan}. If their sizes still differ, stop here, because they may lead to different disks"
        case Cause.MISSING_PROPERTY if not obstacle.exception:
            trigger = shell_command("udevadm", "trigger", "--settle", "--action=change", *(f"/dev/{dev}" for dev in lun.devs))
            yield "correct the udev rules that should set the property" + (f", and run `{trigger}`" if lun.devs else "")
        case Cause.BLACKLIST if not obstacle.exception and obstacle.value.startswith("property "):
            yield "narrow that rule so that it spares these paths. An exception would exclude all disks that lack the property"
        case Cause.BLACKLIST | Cause.MISSING_PROPERTY if obstacle.exception or not lun.managed_nodes:
            # Pathmesh writes the exception for a configured WWID itself.
            yield _add_exception(obstacle, obstacle.exception or f"wwid {exact_pattern(lun.name)}")


def _add_exception(obstacle: Obstacle, exception: str) -> str:
    file = obstacle.place.rpartition(":")[0] or _MAIN_FILE
    where = "the cluster's overrides" if file.rpartition("/")[2] in DROP_IN_NAMES else in_sentence(file)
    lines = ", with each keyword and the closing brace on its own line" if exception.endswith("}") else ""
    action = f"add `{exception}` to the section blacklist_exceptions of {where}{lines}"
    if not obstacle.admits:
        return action
    more = f" and {obstacle.more_admitted} more" if obstacle.more_admitted else ""
    others = abbreviate_list(obstacle.admits, len(obstacle.admits)) + more
    return f"{action}. That also admits {others}, so blacklist those that must have no map by their WWIDs"


def _needs_reconfigure(group: UnmappedGroup) -> bool:
    """Return whether multipathd must read its files, or the sizes and properties of the paths, again."""
    return any(obstacle.cause != Cause.ALLOW_LIST for obstacle in group.obstacles)


def _creating_command(lun: UnmappedLun, group: UnmappedGroup) -> str:
    if lun.managed_nodes:
        if lun.entry is Entry.DISABLED:
            return shell_command("pathmesh", "lun", "unset", lun.name, "disable")
        return "pathmesh apply --now" if lun.entry is Entry.ENABLED else shell_command("pathmesh", "lun", "add", lun.name)
    causes = {obstacle.cause for obstacle in group.obstacles}
    create = "multipathd reconfigure" if _needs_reconfigure(group) else shell_command("multipathd", "add", "map", lun.name)
    needs_entry = not causes.isdisjoint((Cause.ALLOW_LIST, Cause.NO_DAEMON))
    return f"{shell_command('multipath', '-a', lun.name)} && {create}" if needs_entry else create


def _on(node: str) -> str:
    return f" on {node}" if node else ""
