"""The next step that follows from the reasons of a problem's paths. This module does no I/O."""

import re
from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from agent.cluster.diagnosis.reasons.connect import connect_commands
from agent.cluster.diagnosis.reasons.lookup import ExplainedPaths, Reasons
from agent.cluster.diagnosis.reasons.wording import NAMES, OTHER_PATHS, POINTS_TO_DETAILS, STEPS, WITH_AGENT
from apply.cells.connections import ConnectionSettings, Key
from apply.cells.path_reasons import DownPaths, ListedDevice, Reason, Remedy
from apply.host.identity.transports import Medium, is_in_session, medium_of
from apply.host.scsi.devices import attribute_file
from store.codes.advice import Step
from store.grouping import group_by
from store.shell import shell_command

LOGGED_IN = "logged-in"
"""The beginning of the keys of the steps for paths of which only this is known."""
_MAX_LISTED = 3
_MAX_CONNECTIONS = 4
_ORDER = {reason.value: index for index, reason in enumerate(Reason)}
_NAMES_A_DEVICE = (Reason.DEVICE_OFFLINE, Reason.REQUESTS_TOO_LARGE)
_REPAIRED_ON_HOST = (Reason.ISCSID_STOPPED, Reason.INTERFACE_DISABLED, Reason.NOT_CONNECTED, *_NAMES_A_DEVICE)
_DEVICE = re.compile(r"sd[a-z]+ [0-9]+(:[0-9]+){3}")
_INTERFACE = re.compile(r"\w[\w.-]*")


class ReasonStep(NamedTuple):
    """A key of `STEPS` with the values for its sentences. `has_others` means that it does not cover all paths of the problem."""

    key: str
    reason: str
    values: Mapping[str, str]
    candidates: Sequence[str] = ()
    has_others: bool = False

    @property
    def is_done_on_host(self) -> bool:
        """Whether each node needs a repair of its own, usually with its own command."""
        return self.reason in _REPAIRED_ON_HOST

    @property
    def fact(self) -> str:
        """The sentence that says what is known, without its full stop."""
        return self._filled(STEPS[self.key][0])

    @property
    def text(self) -> str:
        """What is known, and what to do."""
        sentences = [self.text_without_agent]
        if self.key in WITH_AGENT:
            sentences.append(self._filled(WITH_AGENT[self.key]))
        if self.has_others:
            sentences.append(self._filled(OTHER_PATHS))
        return ". ".join(sentences)

    @property
    def text_in_details(self) -> str:
        """The `text` without the sentences that point to the problem's details."""
        if self.key in WITH_AGENT and self.key not in POINTS_TO_DETAILS:
            return f"{self.text_without_agent}. {self._filled(WITH_AGENT[self.key])}"
        return self.text_without_agent

    @property
    def text_without_agent(self) -> str:
        """The `text` without the commands that need an agent."""
        return f"{self.fact}. {self._filled(STEPS[self.key][1])}"

    def _filled(self, template: str) -> str:
        return template.format(**self.values, candidates="; ".join(NAMES[name] for name in self.candidates))


def describe(entry: DownPaths) -> str:
    """Return an entry's reason or candidates in words. The reason of a later version is shown as its code."""
    return ", or ".join(NAMES.get(name, name) for name in ([entry.reason] if entry.reason else entry.candidates))


def reason_step(paths: Sequence[ExplainedPaths], reasons: Reasons, problem_id: str) -> ReasonStep | None:
    """Return the step for the reason of the most paths, else the one for their candidates, or None if nothing is known."""
    by_reason = group_by(filter(_is_understood, paths), lambda item: item.entry.reason)
    if not by_reason:
        is_logged_in = bool(paths) and all(item.entry.evidence and not (item.entry.reason or item.entry.candidates) for item in paths)
        return ReasonStep(_for_medium(LOGGED_IN, paths), "", _values(paths, LOGGED_IN, reasons)) if is_logged_in else None
    reason = min(by_reason, key=lambda name: (not name, -sum(len(item.luns) for item in by_reason[name]), _ORDER.get(name, 0)))
    if reason == Reason.NOT_CONNECTED:
        return _connect_step(by_reason[reason], len(paths), reasons, problem_id)
    chosen = _for_one_command(by_reason[reason])
    candidates = sorted({name for item in chosen for name in item.entry.candidates}, key=_ORDER.__getitem__) if not reason else []
    key = _key(chosen, candidates, reasons)
    has_others = not all(item in chosen or _may_follow(item.entry, reason) for item in paths)
    has_others |= reason in _NAMES_A_DEVICE and (len(chosen[0].luns) > 1 or len(chosen[0].entry.devices) > 1)
    values = {**_values(chosen, key, reasons), "details": shell_command("pathmesh", "status", problem_id)}
    return ReasonStep(_for_medium(key, chosen), reason, values, candidates, has_others and key not in ("candidates", "candidates.recent"))


def reconnection_steps(reasons: Reasons) -> list[Step]:
    """Return the step of each node whose kernel has given paths up."""
    steps = {name: reason_step(reasons.given_up(reasons.of_node(name)), reasons, "") for name in sorted(reasons.san.nodes)}
    return [Step(step.text_without_agent, nodes=(name,)) for name, step in steps.items() if step is not None]


def _connect_step(paths: Sequence[ExplainedPaths], total: int, reasons: Reasons, problem_id: str) -> ReasonStep:
    """Return the step for the paths that are not connected, out of `total`. It has one node's commands, and all nodes that need them."""
    details = {"details": shell_command("pathmesh", "status", problem_id)}
    lost = [(item, settings) for item in paths for settings in reasons.lost_connections(item) if connect_commands(settings)]
    if not lost:
        remedy = paths[0].entry.remedy
        key = f"{Reason.NOT_CONNECTED}.{remedy}" if remedy in (Remedy.LEAVE_TO_PLUGIN, Remedy.AWAIT_MAINTENANCE) else Reason.NOT_CONNECTED
        alike = [item for item in paths if item.entry.remedy == remedy]
        return ReasonStep(str(key), Reason.NOT_CONNECTED.value, _values(alike, "", reasons) | details, has_others=len(alike) < total)
    # A command that can work now comes before one that must wait for its port.
    lost.sort(key=lambda pair: not reasons.others_reach(pair[0].link.array_port, set()))
    key = _connect_key(*lost[0], reasons)
    by_node: dict[str, list[tuple[ExplainedPaths, list[str]]]] = defaultdict(list)
    for item, settings in lost:
        if _connect_key(item, settings, reasons) == key and len(by_node[item.link.node]) < _MAX_CONNECTIONS:
            by_node[item.link.node].append((item, connect_commands(settings)))
    commands = [of_path for _, of_path in by_node[lost[0][0].link.node]]
    chosen = [item for pairs in by_node.values() if [of_path for _, of_path in pairs] == commands for item, _ in pairs]
    values = _values(chosen, "", reasons) | details
    if "chap" in key:  # the admin adds the credentials between the two commands
        values["prepare"] = "; ".join(of_path[0] for of_path in commands)
        commands = [of_path[-1:] for of_path in commands]
    values["command"] = "; ".join(" && ".join(of_path) for of_path in commands)
    has_others = len(chosen) < len(lost) or sum(item in chosen for item in paths) < total
    return ReasonStep(key, Reason.NOT_CONNECTED.value, values, has_others=has_others)


def _connect_key(paths: ExplainedPaths, settings: ConnectionSettings, reasons: Reasons) -> str:
    secret = "chap" if is_in_session(settings.path) else "key"
    variants: dict[str, str] = {Key.NEEDED: secret, Key.UNKNOWN: f"maybe-{secret}", Key.STORED: "stored-key"}
    key = f"{Reason.NOT_CONNECTED}.{variants.get(settings.key, 'connect')}"
    if reasons.is_in_maintenance(paths.link) and f"{key}.maintenance" in STEPS:
        return f"{key}.maintenance"
    return key if reasons.others_reach(paths.link.array_port, set()) else f"{key}.port"


def _for_medium(key: str, paths: Sequence[ExplainedPaths]) -> str:
    uses_ip = any(medium_of(item.link.array_port) is Medium.IP for item in paths)
    return f"{key}.ip" if uses_ip and f"{key}.ip" in STEPS else key


def _is_understood(item: ExplainedPaths) -> bool:
    """Return whether this version has a step for an entry, and the entry has well-formed values for it. Entries come from peers."""
    entry = item.entry
    if not entry.reason:
        return bool(entry.candidates) and all(name in _ORDER for name in entry.candidates)
    if entry.reason in _NAMES_A_DEVICE:
        return bool(entry.devices) and _DEVICE.fullmatch(f"{entry.devices[0].dev} {entry.devices[0].address}") is not None
    if entry.reason == Reason.INTERFACE_DISABLED:
        return _INTERFACE.fullmatch(entry.interface) is not None
    return entry.reason in _ORDER


def _may_follow(entry: DownPaths, reason: str) -> bool:
    """Return whether a node may just be later than the others. A command for one host does not help the paths of another."""
    is_shared = reason in (Reason.PORTAL_SILENT, Reason.TCP_DROPPED, Reason.LOGIN_REFUSED, Reason.LEFT_FABRIC, Reason.ALUA_STATE)
    return is_shared and not entry.reason and (not entry.candidates or reason in entry.candidates)


def _for_one_command(paths: Sequence[ExplainedPaths]) -> Sequence[ExplainedPaths]:
    """Return the paths that one step can name. A device that can be repaired comes before one that must be left alone."""
    first = paths[0].entry
    if first.reason in _NAMES_A_DEVICE:
        return [min(paths, key=lambda item: not item.entry.remedy)]
    if first.reason == Reason.INTERFACE_DISABLED:
        return [item for item in paths if item.entry.interface == first.interface]
    return paths


def _key(paths: Sequence[ExplainedPaths], candidates: Sequence[str], reasons: Reasons) -> str:
    entry, nodes = paths[0].entry, {item.link.node for item in paths}
    name = entry.reason or "candidates"
    if entry.reason in _NAMES_A_DEVICE:
        return f"{name}.{entry.remedy}" if f"{name}.{entry.remedy}" in STEPS else name
    if entry.reason == Reason.NO_LINK and len(nodes) > 1:
        return f"{name}.nodes"
    if entry.reason == Reason.NO_LINK:
        return f"{name}.several" if len({item.link[:2] for item in paths}) > 1 else name
    if candidates and set(candidates) <= {Reason.ALUA_STATE, Reason.LUN_REFUSED, Reason.REQUESTS_TOO_LARGE}:
        return f"{name}.requests" if Reason.REQUESTS_TOO_LARGE in candidates else f"{name}.device"
    routes = {(item.entry.interface, item.entry.detour) for item in paths}
    if candidates and len(routes) == 1 and _INTERFACE.fullmatch(entry.interface) and _INTERFACE.fullmatch(entry.detour):
        return f"{name}.detour"
    return _key_for_side(name, paths, reasons)


def _key_for_side(name: str, paths: Sequence[ExplainedPaths], reasons: Reasons) -> str:
    """Return the variant of a step that points to the array's side or to the nodes' side."""
    nodes, ports = {item.link.node for item in paths}, {item.link.array_port for item in paths}
    of_array = f"{name}.several" if len(ports) > 1 and f"{name}.several" in STEPS else name
    if f"{name}.alone" not in STEPS or not all(reasons.others_reach(port, nodes) for port in ports):
        return of_array
    if all(item.entry.lasting for item in paths):
        return f"{name}.alone"
    # The others may not have noticed a fault of the array port yet. But nobody should pull the cable of a port that they still use.
    return f"{of_array}.recent" if f"{of_array}.recent" in STEPS else of_array


def _values(paths: Sequence[ExplainedPaths], key: str, reasons: Reasons) -> dict[str, str]:
    def names(ports: set[str]) -> str:
        return _listed(sorted(reasons.san.port_name(port) or "?" for port in ports))

    entry, nodes = paths[0].entry, sorted({item.link.node for item in paths})
    device = entry.devices[0] if entry.devices else ListedDevice()
    return {
        "nodes": _listed(nodes),
        "ports": names({item.link.array_port for item in paths}),
        "host_ports": names({item.link.host_port for item in paths}),
        "interface": entry.interface,
        "detour": entry.detour,
        "device": device.dev,
        "command": _command(key, entry, device),
    }


def _listed(names: Sequence[str]) -> str:
    """Abbreviate a list without words, because the web page inserts it into sentences of other languages."""
    return ", ".join(names[:_MAX_LISTED]) + (f" (+{len(names) - _MAX_LISTED})" if len(names) > _MAX_LISTED else "")


def _command(key: str, entry: DownPaths, device: ListedDevice) -> str:
    def write(value: object, attribute: str) -> str:
        return f"{shell_command('echo', value)} | {shell_command('tee', attribute_file(device.address, device.dev, attribute))}"

    match key.partition(".")[::2]:
        case Reason.INTERFACE_DISABLED, _:
            return shell_command("ip", "link", "set", "dev", entry.interface, "up")
        case Reason.LOGIN_REFUSED, _:
            return "journalctl -u iscsid" if is_in_session(entry.array_port) else "journalctl -k"
        case _, Remedy.SET_RUNNING:
            return write("running", "device/state")
        case _, Remedy.DELETE:  # by the time that it is pasted, the device may be the last working path
            is_offline = shell_command("grep", "-qx", "offline", attribute_file(device.address, device.dev, "device/state"))
            return f"{is_offline} && {write(1, 'device/delete')}"
        case _, Remedy.RAISE_LIMIT:
            return write(entry.request_kb, "queue/max_sectors_kb")
    return ""
