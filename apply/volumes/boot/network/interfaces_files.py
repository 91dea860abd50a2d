"""The files that ifupdown and ifupdown2 share (interfaces(5)).

The tools themselves say what they would start, so nothing here interprets a stanza. This module only searches the files for what the
tools do not report: which files they read, which programs a stanza depends on, and why a running link is missing from their answer.
"""

import os
import re
from collections.abc import Iterable, Mapping
from pathlib import Path

from apply.host.kernel import net
from apply.host.run_command import PROGRAM_SEARCH_PATH
from apply.volumes.boot.network.commands import Commands, add_possible_routing
from apply.volumes.boot.network.files import entries_of, first_with, text_of
from apply.volumes.boot.network.plan import NetworkHost, NotSetUp, Plan, PlannedLink, number
from apply.volumes.boot.network.running import OPEN_VSWITCH, Link
from store.shell import shell_command

_MAIN_FILE = "etc/network/interfaces"
DEFAULTS = "etc/default/networking"
_INCLUDE = re.compile(r"^\s*source(?:-dir\w*)?\s+(.*)", re.MULTILINE)
"""A line `source`, `source-dir` or `source-directory`. Its group has one or more patterns."""
_STORED_FILE = re.compile(r"(?<![\w/])/(?:etc|usr|opt|root|s?bin)/[\w./-]+")
"""An absolute path in a command, below a directory that survives a reboot."""
_PLAIN_NAME = re.compile(r"[A-Za-z0-9_.:-]+")
"""The names that cannot be a command for sed."""


def main_file(root: Path, *, is_proxmox: bool) -> Path:
    """Return the main file. Proxmox VE replaces it with the pending changes at boot."""
    pending = root / f"{_MAIN_FILE}.new"
    return pending if is_proxmox and pending.exists() else root / _MAIN_FILE


def main_file_name(host: NetworkHost) -> str:
    """Return the name under which the host's programs find the main file."""
    return host.name_of(main_file(host.root, is_proxmox=host.is_proxmox))


def configuration(root: Path, *, is_proxmox: bool) -> list[Path]:
    """Return the main file, everything that it may include, and their directories."""
    files = [main_file(root, is_proxmox=is_proxmox)]
    for file in files:  # The list grows, because an included file can include others.
        for pattern in " ".join(_INCLUDE.findall(text_of(file))).split():
            for path in _included_by(root, file, pattern):
                if path not in files:
                    files.append(path)
    if root / DEFAULTS not in files:
        files.append(root / DEFAULTS)
    return files


def _included_by(root: Path, file: Path, pattern: str) -> list[Path]:
    """Return the place that a pattern in `file` names, the matches, and the contents of the directories among them."""
    # A relative pattern starts at the file's directory. The shell reads `**` as `*`, whereas `glob` would descend.
    on_host = os.path.normpath(Path("/", file.parent.relative_to(root), pattern.replace("**", "*")))
    relative = on_host.lstrip("/")
    if not relative:
        return []
    # A removed file matches no longer, so only the time of its directory shows the change.
    place = (root / relative).parent if "*" in relative else root / relative
    matches = sorted(root.glob(relative))
    included = [place, *matches]
    for match in matches:
        included += entries_of(match)
    return included


def service_setting(root: Path, name: str) -> str:
    """Return a variable of the environment of networking.service."""
    values: list[str] = re.findall(rf"^\s*{name}=(.*)", text_of(root / DEFAULTS), re.MULTILINE)
    return values[-1].strip().strip("\"'") if values else ""


def exclusions(root: Path) -> list[str]:
    """Return the options that keep the tool from the interfaces which its service excludes."""
    return [f"--exclude={pattern}" for pattern in service_setting(root, "EXCLUDE_INTERFACES").split()]


def add_effects(host: NetworkHost, plan: Plan, stanzas: Iterable[Commands]) -> None:
    """Add what the commands of stanzas do outside their own link, and the files that they use."""
    for commands in stanzas:
        for other in commands.other_mtus.keys() & plan.links.keys():
            plan.links[other].mtu = commands.other_mtus[other]
        plan.commands += commands.unevaluated
        for command in commands.unevaluated:
            add_possible_routing(command, plan.elsewhere)
            if re.search(r"\bifup\b", command):
                plan.may_start = "a stanza runs ifup"
            plan.programs += _files_of_command(host.root, command)


def _files_of_command(root: Path, command: str) -> list[Path]:
    """Return the program of a shell command and the files that the command names, whether they exist or not."""
    candidates = [_program_file(root, command.split()[0])]
    for name in _STORED_FILE.findall(command):
        candidates.append(root / name.lstrip("/"))
    # Unlike `Path.is_dir`, `isdir` raises no error for a place that an ordinary user may not read.
    return [file for file in candidates if file.is_relative_to(root) and not os.path.isdir(file)]  # noqa: PTH112


def _program_file(root: Path, program: str) -> Path:
    """Return where the shell finds a program. For a missing one, return the first place in which the shell looks."""
    places = [root / directory.lstrip("/") / program for directory in PROGRAM_SEARCH_PATH.split(":")]
    return next(filter(os.path.exists, places), places[0])


def is_open_vswitch(running: Link | None, options: Mapping[str, str]) -> bool:
    """Return whether Open vSwitch creates the link of a stanza."""
    if "ovs-type" in options:
        return True
    runs_as_open_vswitch = running is not None and running.kind == OPEN_VSWITCH
    return runs_as_open_vswitch and "bridge-ports" not in options


def describe_open_vswitch(host: NetworkHost, plan: Plan, link: PlannedLink, options: Mapping[str, str]) -> None:
    """Describe a link of Open vSwitch. The kernel does not show its ports, so they only have to exist."""
    link.kind = OPEN_VSWITCH
    link.mtu = number(options.get("ovs-mtu", "")) or link.mtu
    if "ovs-type" not in options:
        link.doubt = "only the database of Open vSwitch defines it"
    ports = options.get("ovs-ports", "").split()
    bridges = options.get("ovs-bridge", "").split()
    for name in ports + bridges:
        is_running = net.exists(host.root / "sys", name)
        if not is_running and not first_with(plan.files, rf"^\s*iface\s+{re.escape(name)}\s"):
            link.doubt = "its stanza names a port or a bridge that does not exist"


def add_unstarted(host: NetworkHost, plan: Plan) -> None:
    """Add the running links that have a stanza, but that the tool would not start."""
    for name in host.links.keys() - plan.links.keys():
        file = first_with(plan.files, rf"^\s*(iface|interface)\s+{re.escape(name)}(\s|$)")
        if file is None:
            continue
        if _other_service_may_start(host.root, plan.files, name):
            plan.may_start = f"{name} is not marked `auto`, but another service may bring it up"
            continue
        source = host.name_of(file)
        problem = f"{source} defines {name}, but nothing brings it up at boot"
        has_auto_line = _is_listed(plan.files, "auto", name)
        cure = _ignored_auto_cure(host.root) if has_auto_line else auto_cure(name, source)
        plan.links[name] = PlannedLink(obstacle=NotSetUp("not-started", problem, cure))


def _is_listed(files: Iterable[Path], keyword: str, interface: str) -> bool:
    """Return whether a line such as `auto eth0 eth1` names an interface. `keyword` is a regular expression."""
    return first_with(files, rf"^\s*{keyword}\s(.*\s)?{re.escape(interface)}(\s|$)") is not None


def _other_service_may_start(root: Path, files: Iterable[Path], interface: str) -> bool:
    """Return whether an interface is in a class that the boot does not start itself, such as `allow-ovs`, or has its own unit."""
    if _is_listed(files, r"allow-(?!auto\s|hotplug\s)\S+", interface):
        return True
    return any(root.glob(f"etc/systemd/system/*/ifup@{interface}.service"))


def _ignored_auto_cure(root: Path) -> str:
    """Return the cure for an interface that the tool does not start although it has an `auto` line."""
    cure = "Put its `auto` line before its stanza, and correct any line that `ifquery --list` reports"
    if exclusions(root):
        cure += f". Also check EXCLUDE_INTERFACES in /{DEFAULTS}"
    return cure


def auto_cure(interface: str, file: str) -> str:
    """Return the cure for a stanza that lacks its `auto` line. ifupdown2 needs that line before the stanza."""
    if not _PLAIN_NAME.fullmatch(interface):
        return ""
    name = interface.replace(".", r"\.")
    # The range `0,/stanza/` ends at the first stanza, and the empty pattern of `s` repeats the range's.
    script = rf"0,/^\s*(iface|interface)\s+{name}(\s|$)/s//auto {interface}\n&/"
    return f"Run `{shell_command('sed', '-i', '-E', '--follow-symlinks', script, file)}`, which marks it for the next boot"
