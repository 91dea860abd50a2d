"""Sample reports of `lvm pvs`."""

import json

from apply.volumes.vg_report import PVS_FIELDS, LvmReport, parse_report

A, B = "3624a9370e92ace0b12e941bf000cb4d5", "3600a098038314353763f505349676e35"
GROUP = "uKP9qc-yYxc-Oxs7-b97p-gduX-qtgC-ZUid0v"
OTHER = "9lmuv1-KaG4-IeZ4-za3y-dg6a-S4Vv-LFqXn6"
MAP, PATH, DISK = "253:0", "8:0", "8:32"
KINDS = {MAP: ("map", A), "253:1": ("map", B), "253:2": ("partition", A), PATH: ("path", A), "8:16": ("path", B)}


def row(number: str = MAP, **more: str) -> dict[str, str]:
    """Return a row of `lvm pvs --all` (LVM 2.03.16) for a device that is not a physical volume."""
    major, minor = number.split(":")
    plain = dict.fromkeys(PVS_FIELDS, "") | {"pv_name": f"/dev/{number}", "pv_major": major, "pv_minor": minor}
    return plain | dict.fromkeys(("vg_size", "vg_free", "vg_missing_pv_count", "lv_count"), "0") | more


def member(number: str = MAP, group: str = "vg", uuid: str = GROUP, **more: str) -> dict[str, str]:
    """Return the row of a physical volume in a volume group of 60 MiB."""
    sizes = {"vg_size": "62914560", "vg_free": "31457280", "vg_missing_pv_count": "0", "lv_count": "2"}
    return row(number, pv_uuid="1m8jE9", pv_in_use="used", vg_name=group, vg_uuid=uuid, **{**sizes, **more})


def report(*rows: dict[str, str]) -> LvmReport:
    return parse_report(json.dumps({"report": [{"pv": list(rows)}]}), lambda number: KINDS.get(number, ("other", "")))
