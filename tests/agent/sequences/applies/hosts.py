"""The LUNs of the simulated hosts, and a short notation for multipath.conf."""

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

ARRAYS = {"PURE": "FlashArray", "3PARdata": "VV", "NETAPP": "LUN"}
"""The product of each vendor. Their built-in `no_path_retry` is none, 18 and `queue`."""
LUNS = (1, 2, 3, 4)
"""The LUNs that all hosts see. At first, Pathmesh manages 1 and 2, the hosts' own files allow 3, and 4 has no map."""
OWN_LUN, SPARE_LUN = 3, 4
ROOT_LUN, ROOT_NODE = 5, "n2"
BOOT_LUN, BOOT_NODE = SPARE_LUN, "n1"
"""The fstab of this node names this LUN."""
REJECTED_CHECKER = "directio"
"""The array of LUN 1 rejects this path checker."""
MISSING_SELECTOR = "historical-service-time"
LAST_FILE = "etc/conf.d/zzz-last.conf"
OWN_FILES = ("etc.conf", "etc/conf.d/10-early.conf", "etc/conf.d/99-late.conf", LAST_FILE)
"""The host's own files in reading order, relative to the node's directory."""
_PATH_FIELDS = {"+": {}, "-": {"state": "faulty"}, "x": {"phase": "removed"}}


def wwid(lun: int) -> str:
    return f"3600a098038303053000000000000000{lun}"


def device(lun: int, side: int) -> str:
    return f"sd{'abcde'[lun - 1]}{'ab'[side]}"


@dataclass
class HostLun:
    """One LUN as a host sees it. `paths` has a character for each path: `+` works, `-` has failed, and `x` has no device."""

    vendor: str
    user: str = "none"
    paths: str = "++"


def lun_file(host: int, release: str, luns: Mapping[int, HostLun]) -> str:
    """Return the simulator's description of a host."""
    text = f'release = "{release}"\n'
    for side in (0, 1):
        text += _table("host_port", wwpn=_host_port(host, side), pci=f"0000:3{side}:00.0")
    for number, lun in luns.items():
        mounts = {"mount": {"mount": f"/srv/{number}"}, "root": {"mount": "/"}}
        identity = {"wwid": wwid(number), "vendor": lun.vendor, "product": ARRAYS[lun.vendor], "size_bytes": 2**34}
        rejected = REJECTED_CHECKER if number == 1 else ""
        text += _table("lun", **identity, rejected_checkers=rejected, open=False, **mounts.get(lun.user, {}))
        if lun.user == "guest":
            text += _table("lun.guest", id=100 * host + number, name=f"db{host}{number}")
        for side, state in enumerate(lun.paths):
            array = list(ARRAYS).index(lun.vendor)
            port = f"0x500a0980000{array}000{side}"
            ends = {"host_wwpn": _host_port(host, side), "host_adapter": f"0000:3{side}:00.0", "target_wwnn": port, "target_wwpn": port}
            text += _table("lun.path", dev=device(number, side), hcil=f"{side}:0:{array}:{number}", **ends, **_PATH_FIELDS[state])
    return text


def _host_port(host: int, side: int) -> str:
    return f"0x21000024ff550{host}0{side}"


def _table(kind: str, **fields: object) -> str:
    return f"[[{kind}]]\n" + "".join(f"{key} = {json.dumps(value)}\n" for key, value in fields.items())


def conf_text(lines: Iterable[str]) -> str:
    """Return multipath.conf for lines of the form `PLACE: SETTING`. A place is a section, a vendor, or a LUN's number or WWID."""
    sections: dict[str, dict[str, list[str]]] = {}
    for line in lines:
        place, setting = line.split(": ")
        if place in ARRAYS:
            section, opening = "devices", f'device {{\nvendor "{place}"\nproduct "{ARRAYS[place]}"'
        elif place[0].isdigit():
            section, opening = "multipaths", f"multipath {{\nwwid {wwid(int(place[-1]))}"
        else:
            section, opening = place, ""
        sections.setdefault(section, {}).setdefault(opening, []).append(setting)
    rows = []
    for section, entries in sections.items():
        rows.append(f"{section} {{")
        for opening, settings in entries.items():
            rows += [opening, *settings, "}"] if opening else settings
        rows.append("}")
    return "".join(f"{row}\n" for row in rows)
