"""The records of what a node had before a boot, and the cell with what has not returned as it was."""

from apply.cells.audit.mounts import HAS_COPY, CopiedContent, MissingMount, NeededLunFacts, ReturnFacts
from apply.volumes.boot.boot_mounts import BootMount
from apply.volumes.boot.origins import Origin

_LUN, _COPY = "36001405000000000000000000000000a", "36001405000000000000000000000000b"
_BOOT, _NEXT_BOOT = "0b5e3c52-6f0a-4c56-9d0e-3a1f6f6d2c11", "7c1d9e40-52b7-4f0e-8a63-90d4c2b1e5aa"
_CONTENT = "ext4 00000000-0000-4000-8000-000000000001"
FACTS = NeededLunFacts(
    returned=ReturnFacts(
        2,
        [MissingMount("/srv", [_LUN], _BOOT, "srv.mount", True, HAS_COPY, "a reason")],
        3,
        [CopiedContent(_CONTENT, [_LUN, _COPY], _LUN, [_COPY], [_COPY], _NEXT_BOOT, "/srv", "data", True, True)],
        "another reason",
    )
)
ORIGINS = [Origin(_CONTENT, (_LUN,), _NEXT_BOOT, "/srv", (_COPY,)), Origin("LVM2_member abc-def", (_LUN, _COPY), _BOOT)]
MOUNTS = [BootMount("/data", (_COPY,), _BOOT), BootMount("/srv", (_LUN,), _BOOT, True, _NEXT_BOOT)]
OUTAGE_MOUNTS = [BootMount("/data", (_COPY,), _BOOT, disks=(40123, 40377)), BootMount("/srv", (_LUN,), f"{_BOOT}@8600", True, _BOOT)]
TARGETS = {"san": ("iqn.2001-05.com.example:a", _BOOT)}
