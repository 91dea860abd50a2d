"""The settings of open-iscsi and of the kernel that decide what starts and logs in at boot.

Their files can contain CHAP secrets. grep selects the wanted lines, so that no secret enters this process. iscsiadm is not used,
because it creates lock files and can start iscsid.
"""

import os
import re
from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from apply.host.iscsi.records import ISCSI_RECORD_DIRS
from apply.host.kernel.files import read_bytes_or_empty
from apply.host.kernel.iscsi import portal_text
from apply.host.run_command import ProgramRunner
from apply.options.portals import DEFAULT_INTERFACE, DEFAULT_PORT
from apply.volumes.boot.record_values import (
    EMPTY_SECRET,
    METHOD,
    RecordValues,
    names_secret,
    parse_values,
    wanted_text,
    without_empty_secrets,
)
from store.codes.host import PROGRAM_FAILED
from store.errors import UnavailableError
from store.limits import limit
from store.threads import run_in_thread

_READ_SECONDS = 5.0
_INITIATOR, _DAEMON_COMMAND, _DISCOVERY = "InitiatorName", "iscsid.startup", "discovery.sendtargets.use_discoveryd"
_TARGET, _ADDRESS, _PORT, _LEADING = "node.name", "node.conn[0].address", "node.conn[0].port", "node.leading_login"
_INTERFACE, _INTERFACE_INITIATOR = "iface.iscsi_ifacename", "iface.initiatorname"
DEVICE_SETTING = "iface.net_ifacename"
STARTUP_SETTINGS = ("node.startup", "node.conn[0].startup")
"""`iscsiadm --loginall` selects a record if either has the wanted value."""
_NAMES = (_INITIATOR, _DAEMON_COMMAND, _DISCOVERY, _TARGET, _ADDRESS, _PORT, _LEADING, _INTERFACE, _INTERFACE_INITIATOR, *STARTUP_SETTINGS)
NO_MULTIPATH_OPTIONS = ("nompath", "multipath=off")
NO_CLOUD_NETWORK_OPTIONS = ("cloud-init=disabled", "network-config=disabled")
ISCSI_BOOT_OPTIONS = ("netroot=iscsi", "root=iscsi", "iscsi_target_name", "iscsi_auto", "rd.iscsi.firmware")


class NodeRecord(NamedTuple):
    """One of open-iscsi's node records. With `leading`, only one record of the target logs in."""

    target: str
    portal: str
    interface: str
    startup: frozenset[str]
    leading: bool
    uses_chap: bool = False
    has_group: bool = True
    """False for a record that was created without a portal group. It is a file in the place of the portal's directory."""


class IscsiSettings(NamedTuple):
    """The settings of one host."""

    records: Sequence[NodeRecord] = ()
    initiator: str = ""
    interface_initiators: Mapping[str, str] = {}
    """The initiator names of the interface records that have their own."""
    daemon_command: str = ""
    """The command with which iscsiadm starts a stopped iscsid."""
    discovers: bool = False
    """Whether iscsid logs in to the targets that it discovers."""
    interface_devices: Mapping[str, str] = {}
    """The network interfaces to which the interface records are bound."""
    values: RecordValues = RecordValues()


async def read_iscsi_settings(root: Path, programs: ProgramRunner) -> IscsiSettings:
    """Return the settings of the host below `root`. Raises UnavailableError if a file cannot be read."""
    sources = await run_in_thread(_sources, root)
    if not sources:
        return IscsiSettings()

    async def matches(expression: str) -> list[str]:
        return await grep_lines(programs, "--recursive", "--with-filename", "--null", "--only-matching", expression, *map(str, sources))

    lines = await matches(wanted_text(_NAMES))
    if any(map(names_secret, lines)):  # one expression cannot tell an empty secret from another one without printing a part of that
        lines = without_empty_secrets(lines, await matches(EMPTY_SECRET))
    return await run_in_thread(_parse, lines)


async def read_kernel_options(root: Path, programs: ProgramRunner) -> list[str]:
    """Return which of the options that this module lists the kernel has. Raises UnavailableError."""
    file = root / "proc/cmdline"
    if not file.exists():
        return []
    pattern = "|".join(map(re.escape, (*NO_MULTIPATH_OPTIONS, *NO_CLOUD_NETWORK_OPTIONS, *ISCSI_BOOT_OPTIONS)))
    matches = await grep_lines(programs, "--only-matching", rf"(^| )({pattern})\b", str(file))
    return [match.strip() for match in matches]


def initramfs_may_log_in(root: Path, kernel_options: Collection[str]) -> bool:
    """Return whether the initramfs has been told to log in. This call blocks."""
    return any(option in kernel_options for option in ISCSI_BOOT_OPTIONS) or os.path.lexists(root / "etc/iscsi/iscsi.initramfs")


def _sources(root: Path) -> list[Path]:
    if not any((root / directory).exists() for directory in ISCSI_RECORD_DIRS):
        return []
    # An upgrade can leave records in a directory that iscsiadm no longer reads. Its directory is fixed at build time.
    program = read_bytes_or_empty(root / "usr/sbin/iscsiadm") or read_bytes_or_empty(root / "sbin/iscsiadm")
    in_use = [directory for directory in ISCSI_RECORD_DIRS if f"/{directory}/nodes".encode() in program]
    sources = [root / "etc/iscsi/initiatorname.iscsi", root / "etc/iscsi/iscsid.conf"]
    for directory in in_use or ISCSI_RECORD_DIRS:
        sources += [root / directory / name for name in ("nodes", "ifaces", "send_targets")]
    return sources


async def grep_lines(programs: ProgramRunner, *arguments: str) -> list[str]:
    """Return the output of grep, for which missing files are empty. Raises UnavailableError."""
    output = await programs.run("grep", "--text", "--extended-regexp", *arguments, seconds=_READ_SECONDS)
    errors = [line for line in output.stderr.splitlines() if not line.endswith("No such file or directory")]
    if errors:
        raise UnavailableError(errors[0].removeprefix("grep: "), code=PROGRAM_FAILED)
    if output.status < 0 or len(output.stdout.encode()) >= limit("program_output_bytes"):
        raise UnavailableError("the output of grep is incomplete", code=PROGRAM_FAILED)
    return output.stdout.splitlines()


def _parse(lines: Sequence[str]) -> IscsiSettings:
    files: dict[str, dict[str, str]] = defaultdict(dict)
    for line in lines:
        file, _, setting = line.partition("\0")
        name, _, value = map(str.strip, setting.partition("="))
        if value and value != "<empty>":
            files[file][name] = value
    records, initiators, devices = [], {}, {}
    general: dict[str, str] = {}
    for file, values in sorted(files.items()):
        general |= values
        interface = Path(file).name if "/ifaces/" in file else values.get(_INTERFACE, DEFAULT_INTERFACE)
        if _INTERFACE_INITIATOR in values:
            initiators[interface] = values[_INTERFACE_INITIATOR]
        if DEVICE_SETTING in values and "/ifaces/" in file:  # takes precedence over the copy in a node record
            devices[interface] = values[DEVICE_SETTING]
        if _TARGET in values and "/nodes/" in file:
            portal = portal_text(values.get(_ADDRESS, ""), values.get(_PORT, str(DEFAULT_PORT)))
            startup = frozenset(values.get(name, "manual") for name in STARTUP_SETTINGS)
            record = NodeRecord(values[_TARGET], portal, interface, startup, values.get(_LEADING) == "Yes")
            has_group = Path(file).parents[1].name != "nodes"
            records.append(record._replace(uses_chap="CHAP" in values.get(METHOD, ""), has_group=has_group))
    discovers = any(values.get(_DISCOVERY) == "Yes" for values in files.values())
    initiator = re.split(r"\s", general.get(_INITIATOR, ""))[0]
    return IscsiSettings(records, initiator, initiators, general.get(_DAEMON_COMMAND, ""), discovers, devices, parse_values(lines))
