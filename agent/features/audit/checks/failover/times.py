"""The checks of how long I/O stalls when one path fails, and how long it survives the loss of all paths."""

from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

from agent.features.audit.checks.core.objects import PATH_DOWN
from agent.features.audit.checks.failover.groups import CheckableGroup, checkable_groups
from agent.features.audit.model import steps
from agent.features.audit.model.check import DetailNote, Examined, NotChecked, Result, Warn, about
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.boot import UNLIMITED, BootLunFacts
from apply.cells.audit.failover import FC, MAX_STALL_SECONDS, NVME, NVME_FC, OTHER_TRANSPORT, FailoverFacts, PathTimeouts, longest, total
from store.codes.precautions import RECONFIGURE
from store.grouping import group_by
from store.shell import shell_command

UNKNOWN_QUEUEING = "multipathd does not report the queueing time yet, or all paths were down"
_UNREADABLE = "the timeouts of a path cannot be read"
_SET_FAST_FAIL = (
    "Set `fast_io_fail_tmo` to 5 for the array, remove other values from `overrides`, and keep `dev_loss_tmo` above it. "
    f"A total outage then causes errors sooner, so check `no_path_retry` first. Then {RECONFIGURE}"
)
_SHORTEN_KEEP_ALIVE = "Connect the controllers again, one at a time, with a keep-alive timeout of 5 s"


class OutageTime(NamedTuple):
    """How long some LUNs of a node survive the loss of all paths. `seconds` can be `UNLIMITED`."""

    node: str
    luns: Collection[str]
    seconds: int
    is_queued: bool


def slow_failovers(evidence: AuditEvidence) -> Iterator[Result]:
    """Find the LUNs with several paths whose transport takes too long to give one of them up."""
    checked, gaps = checkable_groups(evidence, with_native=True)
    yield from gaps
    for node, facts, group, luns in checked:
        if not group.has_failover or facts.simulated:
            continue
        for path in group.timeouts:
            if path.pings_off:
                text = f"iSCSI pings are off, so I/O stalls {_duration(path.silent_stall, 'at least')} when a path falls silent"
                yield Warn(node, text, _ping_cure(facts.targets_without_pings), luns, "pings")
            if longest(path.stall, MAX_STALL_SECONDS) != MAX_STALL_SECONDS:
                yield _slow_path(node, path, luns)
        transports = {path.transport for path in group.timeouts}
        if "" in transports:
            yield NotChecked(node, _UNREADABLE, luns, settle=steps.AS_ROOT)
        elif transports != {OTHER_TRANSPORT}:
            yield Examined(node, len(luns))


def _slow_path(node: str, path: PathTimeouts, luns: list[str]) -> Warn:
    stall, cure = _duration(path.stall, "at least" if path.pings_off else "about"), _SET_FAST_FAIL
    if path.setting == "ping_tmo":
        reason, cure = "iSCSI pings take that long to detect it", f"{_ping_cure(())}. Also keep `fast_io_fail_tmo` at 15 or less"
    elif path.setting == "dev_loss_tmo":
        reason = "fast_io_fail_tmo is off, so dev_loss_tmo applies"
    elif path.setting in ("kato", "io_timeout"):
        reason, cure = "neither kato nor io_timeout is short enough", _SHORTEN_KEEP_ALIVE
    else:
        reason = f"{{setting}} is {'off' if path.hold == UNLIMITED else path.hold}"
    text = about("I/O stalls {stall} when a path fails, because " + reason, setting=path.setting, stall=stall)
    # With the time in the key, accepting 35 s does not hide a later change to 130 s.
    return Warn(node, text, cure, luns, f"{path.setting} {path.stall}")


def _ping_cure(targets: Sequence[str]) -> str:
    names = [f"node.conn[0].timeo.noop_out_{name}" for name in ("interval", "timeout")]
    cure = f"Set {' and '.join(names)} to 5 in /etc/iscsi/iscsid.conf, and in the records of each target of these LUNs"
    updates = [word for name in names for word in ("-n", name, "-v", "5")]
    if commands := [f"`{shell_command('iscsiadm', '-m', 'node', '-T', target, '-o', 'update', *updates)}`" for target in targets]:
        cure += f", as with {', '.join(commands)}"
    return f"{cure}. The values apply from the next login, such as after a reboot"


def outage_tolerance(evidence: AuditEvidence) -> Iterator[Result]:
    """State both times for each LUN."""
    checked, gaps = checkable_groups(evidence, with_native=True)
    yield from gaps
    queueing = _queueing(evidence)
    for item in checked:
        yield from _times(item, queueing.get(item.node, {}))


def outage_times(evidence: AuditEvidence) -> Iterator[OutageTime]:
    """Yield the times that are known from current facts. Without the timeouts of its paths, a map's time is that of its queueing."""
    queueing = _queueing(evidence)
    for node, _, group, luns in checkable_groups(evidence, with_native=True)[0]:
        if node in evidence.skipped or evidence.reading(node, FailoverFacts).error:
            continue
        if group.is_native:
            # Over Fibre Channel, the ports' dev_loss_tmo can end sooner.
            if group.timeouts and all(path.transport == NVME for path in group.timeouts):
                yield OutageTime(node, luns, _hold(group.timeouts), is_queued=_hold(group.timeouts) != 0)
        elif not evidence.reading(node, BootLunFacts).error:
            for seconds, wwids in group_by(luns, queueing.get(node, {}).get).items():
                if seconds is not None:
                    yield OutageTime(node, wwids, total(seconds, _hold(group.timeouts)), is_queued=seconds != 0)


def _queueing(evidence: AuditEvidence) -> dict[str, dict[str, int | None]]:
    by_node = evidence.facts(BootLunFacts)
    return {node: {lun: group.queue_seconds for group in facts.groups for lun in group.luns} for node, facts in by_node.items()}


def _hold(paths: Sequence[PathTimeouts]) -> int:
    """Return how long the transport holds I/O. A closed connection is noticed without pings, so detecting silence does not count."""
    return longest(0, *(path.hold for path in paths))


def _times(item: CheckableGroup, queueing: dict[str, int | None]) -> Iterator[Result]:
    node, facts, group, luns = item
    is_known = bool(group.timeouts) and all(path.transport for path in group.timeouts)
    if not is_known and not facts.simulated:
        yield NotChecked(node, _UNREADABLE, luns, settle=steps.AS_ROOT)
    if is_known and group.has_failover:
        yield DetailNote(node, _describe_stall(group.timeouts), luns)
    if group.is_native:
        if is_known:
            yield DetailNote(node, _describe_native_outage(group.timeouts), luns)
            yield Examined(node, len(luns))
        return
    for seconds, wwids in group_by(luns, queueing.get).items():
        if seconds is None:
            yield NotChecked(node, UNKNOWN_QUEUEING, wwids, settle=steps.WITH_ALL_PATHS, cause=PATH_DOWN)
            continue
        yield DetailNote(node, _describe_outage(seconds, group.timeouts) if is_known else _describe_queueing(seconds), wwids)
        if is_known or facts.simulated:
            yield Examined(node, len(wwids))


def _describe_stall(paths: Sequence[PathTimeouts]) -> str:
    stall, silent = longest(*(path.stall for path in paths)), longest(*(path.silent_stall for path in paths))
    if all(path.transport == FC for path in paths):
        reported = f"{_duration(stall, 'about')} when the fabric reports a lost port"
        return f"I/O stalls {reported}, and {_duration(silent, 'at least')} when a path falls silent without a report"
    return f"I/O stalls {_duration(longest(stall, silent), 'at least' if silent else 'about')} when one path falls silent"


def _describe_queueing(seconds: int) -> str:
    if seconds == UNLIMITED:
        return "I/O is queued without a time limit after the last path has failed"
    if seconds:
        return f"I/O is queued for {seconds} s after the last path has failed"
    return "I/O is not queued after the last path has failed"


def _describe_outage(queue_seconds: int, paths: Sequence[PathTimeouts]) -> str:
    seconds = total(queue_seconds, _hold(paths))
    text = _describe_queueing(queue_seconds)
    if queue_seconds == UNLIMITED or not seconds:
        return text
    is_lower_bound = any(path.transport == OTHER_TRANSPORT for path in paths)
    return f"{text}; it survives a total outage {_duration(seconds, 'at least' if is_lower_bound else 'about')}"


def _describe_native_outage(controllers: Sequence[PathTimeouts]) -> str:
    seconds = _hold(controllers)
    if not seconds:
        return "I/O fails as soon as the last controller has failed"
    text = f"I/O survives a total outage {_duration(seconds, 'about')}"
    if any(controller.transport == NVME_FC for controller in controllers):
        return f"{text}, unless the dev_loss_tmo of the Fibre Channel ports ends sooner"
    return text


def _duration(seconds: int, qualifier: str) -> str:
    return "without a time limit" if seconds == UNLIMITED else f"for {qualifier} {seconds} s"
