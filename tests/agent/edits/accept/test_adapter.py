"""Accepting a replaced adapter, which needs the current paths and covers only the replacements that were shown."""

import pytest

from agent.edits.accept.adapter import accept_adapter
from apply.health.baseline import Baseline
from tests.agent.edits.refusals import refused
from tests.agent.edits.reporting import WWID, lun_cell, reporting

pytestmark = pytest.mark.anyio

KEPT, OLD, NEW = "fc:0xa>0xaaaa", "fc:0xb>0xbbbb", "fc:0xc>0xbbbb"


async def accept(node, shown=None, dry_run=False):
    return await accept_adapter(
        node.view, node.writer, {WWID: Baseline((KEPT, OLD))}, ["0xa", "0xc"], reason="", shown=shown, dry_run=dry_run
    )


async def test_nothing_is_accepted_before_the_first_report(memory_cluster):
    node = memory_cluster("n1")["n1"]
    with refused(node, "cell-unknown"):
        await accept(node)


async def test_nothing_is_accepted_while_any_map_is_unknown(memory_cluster):
    node = await reporting(memory_cluster, n1=[lun_cell(KEPT, NEW), lun_cell(wwid="36other", state="unknown")])
    with refused(node, "cell-unknown"):
        await accept(node)


async def test_only_the_replacements_that_were_shown_are_accepted(memory_cluster):
    node = await reporting(memory_cluster, n1=[lun_cell(KEPT, NEW)])
    without_luns = await accept(node, dry_run=True)
    await node.writer.record({f"wwid/{WWID}": {}})
    with refused(node, "accept-changed"):
        await accept(node, without_luns.shown)
    await accept(node, (await accept(node, dry_run=True)).shown)
    assert node.view.config.acks[f"ack/n1/{WWID}"][1]["paths"].split() == [KEPT, NEW]
