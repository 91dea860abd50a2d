"""The files that ifupdown and ifupdown2 share (interfaces(5)). They are only searched here, because the tools interpret them."""

import os
import re
from collections.abc import Iterable, Mapping
from pathlib import Path

from apply.host.kernel import net
from apply.host.run_command import PROGRAM_SEARCH_PATH
from apply.volumes.boot.network.commands import Commands, add_possible_routing
from apply.volumes.boot.network.files import entries_of, first_with, text_of
from apply.volumes.boot.network.plan import NetworkHost, Obstacle, Plan, PlannedLink, number
from apply.volumes.boot.network.running import OPEN_VSWITCH, Link
from store.shell import shell_command

_MAIN_FILE = "etc/network/interfaces"
DEFAULTS = "etc/default/networking"
_INCLUDE = re.compile(r"^\s*source(?:-dir\w*)?\s+(.*)", re.MULTILINE)
_STORED_FILE = re.compile(r"(?<![\w/])/(?:etc|usr|opt|root|s?bin)/[\w./-]+")
_PLAIN_NAME = re.compile(r"[A-Za-z0-9_.:-]+")
"""The names that cannot be a command for sed."""


def main_file(root: Path, *, is_proxmox: bool) -> Path:
    """Return the main file. Proxmox VE replaces it with the pending changes at boot."""
    pending = root / f"{_MAIN_FILE}.new"
    return pending if is_proxmox and pending.exists() else root / _MAIN_FILE


def configuration(root: Path, *, is_proxmox: bool) -> list[Path]:
    """Return the main file, everything that it may include, and their directories."""
    files = [main_file(root, is_proxmox=is_proxmox)]
    for file in files:  # the list grows
        for pattern in " ".join(_INCLUDE.findall(text_of(file))).split():
            relative = os.path.normpath(Path("/", file.parent.relative_to(root), pattern.replace("**", "*"))).lstrip("/")
            matches = sorted(root.glob(relative)) if relative else []
            # The directory shows that a file was removed.
            place = (root / relative).parent if "*" in relative else root / relative
            included = [*([place] if relative else []), *matches, *(entry for match in matches for entry in entries_of(match))]
            files += [path for path in dict.fromkeys(included) if path not in files]
    return list(dict.fromkeys([*files, root / DEFAULTS]))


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
            places = [host.root / directory.lstrip("/") / command.split()[0] for directory in PROGRAM_SEARCH_PATH.split(":")]
            program = next(filter(os.path.exists, places), places[0])
            named = [host.root / name.lstrip("/") for name in _STORED_FILE.findall(command)]
            plan.programs += [file for file in (program, *named) if file.is_relative_to(host.root) and not os.path.isdir(file)]  # noqa: PTH112


def is_open_vswitch(running: Link | None, options: Mapping[str, str]) -> bool:
    """Return whether Open vSwitch creates the link of a stanza."""
    return "ovs-type" in options or (running is not None and running.kind == OPEN_VSWITCH and "bridge-ports" not in options)


def describe_open_vswitch(host: NetworkHost, plan: Plan, link: PlannedLink, options: Mapping[str, str]) -> None:
    """Describe a link of Open vSwitch. The kernel does not show its ports, so they only have to exist."""
    link.kind, link.mtu = OPEN_VSWITCH, number(options.get("ovs-mtu", "")) or link.mtu
    if "ovs-type" not in options:
        link.doubt = "only the database of Open vSwitch defines it"
    for port in f"{options.get('ovs-ports', '')} {options.get('ovs-bridge', '')}".split():
        if not net.exists(host.root / "sys", port) and not first_with(plan.files, rf"^\s*iface\s+{re.escape(port)}\s"):
            link.doubt = "its stanza names a port or a bridge that does not exist"


def add_unstarted(host: NetworkHost, plan: Plan) -> None:
    """Add the running links that have a stanza, but that the tool would not start."""
    for name in host.links.keys() - plan.links.keys():
        word = rf"{re.escape(name)}(\s|$)"
        file = first_with(plan.files, rf"^\s*(iface|interface)\s+{word}")
        if file is None:
            continue
        of_other_class = first_with(plan.files, rf"^\s*allow-(?!auto\s|hotplug\s)\S+\s(.*\s)?{word}")
        if of_other_class or any(host.root.glob(f"etc/systemd/system/*/ifup@{name}.service")):
            plan.may_start = f"{name} is not marked `auto`, but another service may bring it up"
            continue
        source = host.name_of(file)
        problem, cure = f"{source} defines {name}, but nothing brings it up at boot", auto_cure(name, source)
        if first_with(plan.files, rf"^\s*auto\s(.*\s)?{word}"):
            cure = "Put its `auto` line before its stanza, and correct any line that `ifquery --list` reports"
            cure += f". Also check EXCLUDE_INTERFACES in /{DEFAULTS}" if exclusions(host.root) else ""
        plan.links[name] = PlannedLink(obstacle=Obstacle("not-started", problem, cure), unmarked_in=source)


def auto_cure(interface: str, file: str) -> str:
    """Return the cure for a stanza that lacks its `auto` line. ifupdown2 needs that line before the stanza."""
    if not _PLAIN_NAME.fullmatch(interface):
        return ""
    name = interface.replace(".", r"\.")
    script = rf"0,/^\s*(iface|interface)\s+{name}(\s|$)/s//auto {interface}\n&/"
    return f"Run `{shell_command('sed', '-i', '-E', '--follow-symlinks', script, file)}`, which marks it for the next boot"
