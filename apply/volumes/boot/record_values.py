"""The lines of open-iscsi's records that decide what a login gives. grep prints only the name of a secret."""

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import NamedTuple

from apply.host.kernel.iscsi import portal_text
from apply.options.portals import DEFAULT_INTERFACE, DEFAULT_PORT

METHOD, USER, PASSWORD, ALGORITHMS = (f"node.session.auth.{name}" for name in ("authmethod", "username", "password", "chap_algs"))
TRANSPORT, HARDWARE_ADDRESS, DEVICE, INITIATOR = (
    f"iface.{name}" for name in ("transport_name", "hwaddress", "net_ifacename", "initiatorname")
)
SCAN, SESSION_COUNT, LOGIN_TIMEOUT = "node.session.scan", "node.session.nr_sessions", "node.conn[0].timeo.login_timeout"
PINGS = ("node.conn[0].timeo.noop_out_interval", "node.conn[0].timeo.noop_out_timeout")
DIGESTS = ("node.conn[0].iscsi.HeaderDigest", "node.conn[0].iscsi.DataDigest")
USUAL_VALUES = {METHOD: "None", ALGORITHMS: "MD5", TRANSPORT: "tcp", SCAN: "auto", SESSION_COUNT: "1", LOGIN_TIMEOUT: "15"}
USUAL_VALUES |= dict.fromkeys(PINGS, "5") | dict.fromkeys(DIGESTS, "None")
"""The values that stand for an absent line. Lines with these values are not read, which keeps the output small."""
_TARGET, _ADDRESS, _PORT, _INTERFACE = "node.name", "node.conn[0].address", "node.conn[0].port", "iface.iscsi_ifacename"
_NAMES = (_TARGET, _ADDRESS, _PORT, _INTERFACE, DEVICE, HARDWARE_ADDRESS, INITIATOR, USER, f"{USER}_in")
_SECRETS = (PASSWORD, f"{PASSWORD}_in")
EMPTY_SECRET = rf"^\s*({'|'.join(map(re.escape, _SECRETS))})\s*=\s*$"
"""The expression for the lines that open-iscsi ignores because they have no value (`idbm_recinfo_config` in 2.1.11)."""

Values = Mapping[str, str]
"""The lines of one file that were read. A secret has an empty value."""


class RecordValues(NamedTuple):
    """The node records by lower-case target, portal and interface, the interface records by name, and iscsid.conf."""

    records: Mapping[tuple[str, str, str], Values] = {}
    interfaces: Mapping[str, Values] = {}
    defaults: Mapping[str, str] = {}


def wanted_text(more_names: Iterable[str]) -> str:
    """Return the expression for `grep --only-matching`, which also selects the lines with `more_names`."""
    parts = [rf"{re.escape(name)}\s*=.*" for name in dict.fromkeys((*_NAMES, *more_names))]
    parts += [rf"{re.escape(name)}\s*=" for name in _SECRETS]
    for name, usual in USUAL_VALUES.items():
        others = [f"{usual[:length]}([^{usual[length]}[:space:]].*)?" for length in range(len(usual))]
        parts.append(rf"{re.escape(name)}\s*=\s*({'|'.join(others)}|{usual}.+)$")
    return rf"^\s*({'|'.join(parts)})"


def names_secret(line: str) -> bool:
    """Return whether a line of grep's output stands for a secret, which may be empty."""
    return line.partition("\0")[2].partition("=")[0].strip() in _SECRETS


def without_empty_secrets(lines: Iterable[str], empty: Iterable[str]) -> list[str]:
    """Return grep's output for `wanted_text` without that for `EMPTY_SECRET`. A file may also have the line with a value."""
    ignored, kept = Counter(line.rstrip() for line in empty), []
    for line in lines:
        if ignored[line]:
            ignored[line] -= 1
        else:
            kept.append(line)
    return kept


def parse_values(lines: Iterable[str]) -> RecordValues:
    """Return the values in the output of grep, which has a null character after each file's name."""
    files: dict[str, dict[str, str]] = defaultdict(dict)
    for line in lines:
        file, _, setting = line.partition("\0")
        name, _, value = map(str.strip, setting.partition("="))
        if (value and value != "<empty>") or name in _SECRETS:
            files[file][name] = value
    records = {}
    for file, values in sorted(files.items()):
        if _TARGET in values and "/nodes/" in file:
            portal = portal_text(values.get(_ADDRESS, ""), values.get(_PORT, str(DEFAULT_PORT)))
            records[values[_TARGET].lower(), portal, values.get(_INTERFACE, DEFAULT_INTERFACE)] = values
    interfaces = {Path(file).name: values for file, values in files.items() if "/ifaces/" in file}
    return RecordValues(records, interfaces, next((values for file, values in files.items() if file.endswith("/iscsid.conf")), {}))
