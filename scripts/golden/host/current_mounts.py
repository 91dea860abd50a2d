"""The cell and the record of the file systems that a node has mounted now."""

from collections.abc import Iterator

import msgspec

from agent.features.audit.acceptances.remainders import acceptance_key, remainder_acceptance
from agent.features.audit.model.mount_remainders import Remainder
from apply.cells.audit.current_mounts import CurrentMount, CurrentMountFacts, RivalMount
from apply.cells.audit.facts import facts_cell

_RIVAL = RivalMount("n2", "b1b1b1b1b1b1", "/mnt", read_only=True, has_confirmed=True)
CURRENT_MOUNTS = CurrentMountFacts(
    [CurrentMount([("36001", "/part1")], "/srv", False, "0c0c0c0c0c0c", "a1a1a1a1a1a1", [_RIVAL])], omitted=1
)
_WRITER = RivalMount("n2", "b2b2b2b2b2b2", "/mnt", has_confirmed=True)
_POOL_RIVAL = RivalMount("n2", "b3b3b3b3b3b3", "san/data", has_confirmed=True, is_open=True)
KERNEL_MOUNTS = CurrentMountFacts(
    [CurrentMount([("36001", "")], "/srv", True, "0c0c0c0c0c0c", "a1a1a1a1a1a1", (), "0d0d0d0d0d0d", True, {"n2": "b2b2b2b2b2b2"})],
    ended=[CurrentMount(token="a2a2a2a2a2a2", rivals=[_WRITER])],
    pools=[CurrentMount([("36002", "LVM-ab-tpool")], "san/data", False, "0e0e0e0e0e0e", "a3a3a3a3a3a3", [_POOL_RIVAL], is_open=True)],
    omitted_pools=1,
)
REMAINDER = Remainder("n1", KERNEL_MOUNTS.mounts[0])


def current_mount_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and the content of each file."""
    yield "mounts.cell", msgspec.msgpack.encode(facts_cell(CURRENT_MOUNTS.SUBJECT, CURRENT_MOUNTS))
    yield "mounts.json", msgspec.json.encode(CURRENT_MOUNTS)


def kernel_mount_files() -> Iterator[tuple[str, bytes]]:
    """Yield the files with a hidden mount, a remainder, its acceptance and a thin pool."""
    yield "mounts.cell", msgspec.msgpack.encode(facts_cell(KERNEL_MOUNTS.SUBJECT, KERNEL_MOUNTS))
    yield "mounts.json", msgspec.json.encode(KERNEL_MOUNTS)
    yield "accepted.json", msgspec.json.encode({acceptance_key(*REMAINDER): remainder_acceptance(REMAINDER, "until tonight")})
