"""Confirming a disk and accepting a smaller size. Each needs the problem, one size, and the values that were shown."""

import pytest

from agent.edits.accept.disks import accept_size, confirm_disk
from apply.health.disk_identity import DiskConfirmation
from apply.health.maps.disk_risks import DISK_PREFIX, SIZE_PREFIX
from store.codes.maps import LUN_SHRUNK, MERGED_LUNS
from store.replica.feature_level import DISK_ACCEPTANCES_LEVEL
from tests.agent.edits.refusals import refused
from tests.agent.edits.reporting import WWID, lun_cell, reporting

pytestmark = pytest.mark.anyio

GIB = 2**30


def disk(problem, *path_sizes):
    serials = ["s1", "s2"] if problem == MERGED_LUNS else ["s1"]
    return lun_cell("fc:0xa>0xaaaa", state="failed", reasons=(problem,), serials=serials, size_bytes=4 * GIB, path_sizes=list(path_sizes))


async def configured(memory_cluster, section=None, **reports):
    node = await reporting(memory_cluster, **reports)
    await node.writer.record({f"wwid/{WWID}": section or {}})
    return node


async def run(command, node, shown=None, dry_run=False):
    return await command(node.view, node.writer, WWID, shown=shown, reason="", dry_run=dry_run)


async def test_only_the_disk_that_was_shown_is_confirmed(memory_cluster):
    node = await configured(memory_cluster, n1=[disk(MERGED_LUNS, GIB)])
    shown = (await run(confirm_disk, node, dry_run=True)).confirmation
    with refused(node, "accept-changed"):
        await run(confirm_disk, node, DiskConfirmation(frozenset({"s1"}), shown.products))
    await run(confirm_disk, node, shown)
    assert set(node.view.config.acks[DISK_PREFIX + WWID][1]["serials"].split()) == shown.serials


async def test_only_the_size_that_was_shown_is_accepted(memory_cluster):
    node = await configured(memory_cluster, n1=[disk(LUN_SHRUNK, GIB)])
    with refused(node, "accept-changed"):
        await run(accept_size, node, 2 * GIB)
    await run(accept_size, node, GIB)
    assert node.view.config.acks[SIZE_PREFIX + WWID][1] == {"bytes": str(GIB)}


@pytest.mark.parametrize(
    ("command", "reports", "code"),
    [
        (confirm_disk, {"n1": [disk(LUN_SHRUNK, GIB)]}, "nothing-to-accept"),
        (accept_size, {"n1": [disk(MERGED_LUNS, GIB)]}, "nothing-to-accept"),
        (accept_size, {"n1": [disk(LUN_SHRUNK, GIB)], "section": {"disable": "1"}}, "nothing-to-accept"),
        (accept_size, {"n1": [disk(LUN_SHRUNK)]}, "cell-unknown"),
        (confirm_disk, {"n1": [disk(MERGED_LUNS, GIB, 2 * GIB)]}, "sizes-disagree"),
        (accept_size, {"n1": [disk(LUN_SHRUNK, GIB)], "n2": [disk(LUN_SHRUNK, 2 * GIB)]}, "sizes-disagree"),
        (confirm_disk, {"n1": [disk(MERGED_LUNS, GIB)], "level": DISK_ACCEPTANCES_LEVEL - 1}, "level-too-low"),
    ],
)
async def test_an_acceptance_is_refused(memory_cluster, command, reports, code):
    node = await configured(memory_cluster, **reports)
    with refused(node, code):
        await run(command, node)


async def test_an_unknown_lun_cannot_be_confirmed(memory_cluster):
    node = await reporting(memory_cluster, n1=[])
    with refused(node, "nothing-to-accept"):
        await run(confirm_disk, node)
