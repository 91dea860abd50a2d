"""A subsystem with many namespaces is published in several cells, and read as one."""

import json
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from agent.cluster.san.patterns import subsystem_patterns
from agent.cluster.view.reported_cells import GivenCells
from agent.host.storage.namespace_users import with_namespace_users
from apply.cells.guests import Guest, Guests
from apply.cells.namespace_pages import SubsystemReader, with_pages
from apply.cells.nvme_subsystem import NamespaceUsers
from store.health.cells import NVME_SUBSYSTEM, Cell, pack
from store.health.streams import Truncation, truncate_cell
from store.limits import limit
from tests.apply.health.nvme.subsystems import diagnose, subsystem

UP, HALF = ("optimized", "non-optimized"), ("optimized", "inaccessible")


def whole_cell(count, last=UP):
    """Return a subsystem whose namespaces are mounted as a plugin mounts its volumes."""
    [cell] = diagnose(subsystem("live", "live", *[UP] * (count - 1), last))
    users = {
        f"eui.{n}": NamespaceUsers([f"mount:/var/lib/kubelet/{n:0120}"], Guests([Guest("vm", n)], 0, True)) for n in range(1, count + 1)
    }
    return with_namespace_users(cell, users, is_current=True)


def received(cells):
    return GivenCells({"n1": [pack(cell) for cell in cells]})


def joined(cells):
    return received(cells).cell("n1", NVME_SUBSYSTEM, cells[0].id)


@pytest.mark.parametrize("count", [1, 64, 65, limit("nvme_namespaces")])
def test_a_peer_reads_what_the_node_has_found(count):
    whole = whole_cell(count, HALF)
    cells = with_pages([whole])
    assert (len(cells) == 1) == (count <= 64)
    assert all(len(msgspec.msgpack.encode(cell)) <= limit("cell_bytes") for cell in cells)
    assert joined(cells).detail == json.loads(json.dumps(whole.detail))
    patterns, is_complete = subsystem_patterns(joined(cells))
    assert is_complete and len(patterns) == len(whole.detail["namespace_users"]) == count


def test_users_that_exceed_a_cell_are_spread_over_pages():
    [cell] = diagnose(subsystem("live", "live", *[UP] * 130))
    users = NamespaceUsers(["pv:vg"], Guests([Guest("vm", number, "x" * 64) for number in range(32)], 0, complete=True))
    cells = with_pages([with_namespace_users(cell, {f"eui.{n}": users for n in range(1, 131)}, is_current=True)])
    assert all(len(msgspec.msgpack.encode(cell)) <= limit("cell_bytes") for cell in cells)
    assert [len(item["guests"]["running"]) for item in joined(cells).detail["namespace_users"].values()] == [32] * 130


def test_the_list_is_incomplete_past_the_limit():
    assert not subsystem_patterns(joined(with_pages([whole_cell(limit("nvme_namespaces") + 1)])))[1]


@pytest.mark.parametrize("fault", ["missing", "truncated", "outdated", "malformed"])
def test_a_page_that_does_not_belong_to_the_report_leaves_the_list_incomplete(fault):
    first, page, *others = with_pages([whole_cell(70)])
    standing_in = {
        "missing": [],
        "truncated": [truncate_cell(page, Truncation.DETAIL)],
        "outdated": [with_pages([whole_cell(70, ("optimized", "optimized"))])[1]],
        "malformed": [replace(page, detail={"namespaces": 7})],
    }
    assert not subsystem_patterns(joined([first, *standing_in[fault], *others]))[1]


def test_a_change_in_a_page_changes_the_cell_and_a_late_page_is_read():
    before, after = with_pages([whole_cell(70)]), with_pages([whole_cell(70, ("optimized", "optimized"))])
    assert before[0].detail != after[0].detail
    reader, entries = SubsystemReader(), received(after).entries("n1")
    assert len(reader.read({after[0].key: entries[after[0].key]})[after[0].id].detail["namespaces"]) == 64
    assert len(reader.read(entries)[after[0].id].detail["namespaces"]) == 70
    assert reader.read({}) == {}


def test_the_golden_cells_are_readable():
    file = Path(__file__).parents[2] / "data/golden/namespace_pages-1/subsystem.cells"
    namespaces = received(msgspec.msgpack.decode(file.read_bytes(), type=list[Cell])).namespaces("n1")
    assert len(namespaces) == 66 and namespaces["eui.66"].detail["used_by"] == ["pv:vg"]
