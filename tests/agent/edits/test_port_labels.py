"""Labelling ports: the names that are refused, the warnings, and the maintenance that follows a part to its new ID."""

import pytest

from agent.cluster.view.expiry.maintenance import SAN_MAINTENANCE_PREFIX, maintenance_value
from agent.edits.port_labels import label_ports
from tests.agent.edits.refusals import refused
from tests.agent.edits.reporting import A0, A1, ARRAY_PORTS, B0, B1, FLASH_ARRAY, HOST_PORTS, lun_on, reporting, store_labels

pytestmark = pytest.mark.anyio

GONE = "fc:5000000000000009"
CONTROLLERS = {A0: "A", A1: "A", B0: "B", B1: "B"}


@pytest.fixture
async def node(memory_cluster):
    return await reporting(memory_cluster, n1=[lun_on(*ARRAY_PORTS)])


async def label(node, *names, **given):
    """Set the labels, and return the warnings."""
    _, _, warnings = await label_ports(node.view, node.writer, names, given, reason="", dry_run=False)
    return warnings


async def start_maintenance(node, part_id):
    await node.writer.record({SAN_MAINTENANCE_PREFIX + part_id: maintenance_value("", 1, None)})


@pytest.mark.parametrize(
    ("name", "given", "code"),
    [
        (A0, {}, "malformed"),
        (HOST_PORTS[0], {"controller": "A"}, "malformed"),
        (HOST_PORTS[0], {"array": "x"}, "malformed"),
        (f"fabric@{A0}", {"name": "x"}, "malformed"),
        (GONE, {"name": "x"}, "not-found"),
        (A0, {"name": A1}, "bad-label"),
        (A0, {"array": A1}, "bad-label"),
    ],
)
async def test_a_label_is_refused(node, name, given, code):
    with refused(node, code):
        await label(node, name, **given)


async def test_an_array_does_not_get_two_names(node):
    await label(node, A0, array="san-1")
    with refused(node, "bad-label", "belong to array san-1"):
        await label(node, A1, array="SAN1")


async def test_an_unchanged_label_is_not_written(node):
    await label(node, A0, name="x")
    assert await label_ports(node.view, node.writer, [A0], {"name": "x"}, reason="", dry_run=False) == ({}, None, [])


async def test_the_name_of_an_array_stands_for_all_its_ports(node):
    assert await label(node, f"array@{A0}", array="x") == []
    assert {port: labels.array for port, labels in node.view.config.port_labels.items()} == dict.fromkeys(ARRAY_PORTS, "x")


async def test_a_label_can_be_removed_from_a_port_without_paths(node):
    await store_labels(node, "name", {GONE: "old"})
    await label(node, "old", name="")
    assert not node.view.config.port_labels


async def test_a_maintenance_follows_its_renamed_controller(node):
    await store_labels(node, "controller", CONTROLLERS)
    await start_maintenance(node, "controller:A")
    await label(node, A0, A1, controller="C")
    assert set(node.view.san_maintenance()) == {"controller:C"}


async def test_a_maintenance_stays_on_its_array_if_its_id_comes_to_mean_another(node):
    await store_labels(node, "array", CONTROLLERS)
    await start_maintenance(node, f"array@{A1}")
    await label(node, A1, array="B")
    assert set(node.view.san_maintenance()) == {f"array@{A0}"}


async def test_a_maintenance_stays_on_its_ports_if_two_controllers_swap_names(memory_cluster):
    node = await reporting(memory_cluster, n1=[lun_on(*ARRAY_PORTS), FLASH_ARRAY])
    first, second = (node.view.san().controller_of(port)[0] for port in (A0, B0))
    await store_labels(node, "controller", {A0: second, A1: second, B0: first, B1: first})
    await start_maintenance(node, f"controller:{second}")
    await label(node, *ARRAY_PORTS, controller="")
    assert set(node.view.san_maintenance()) == {f"controller:{first}"}


async def test_the_maintenance_of_a_part_without_paths_remains(node):
    await start_maintenance(node, GONE)
    await label(node, A0, name="x")
    assert set(node.view.san_maintenance()) == {GONE}


async def test_a_controller_in_maintenance_keeps_its_labels(node):
    await store_labels(node, "controller", CONTROLLERS)
    await start_maintenance(node, "controller:A")
    with refused(node, "bad-label", "is in maintenance"):
        await label(node, A0, controller="")


async def test_a_label_warns_if_it_renames_or_splits_a_known_controller(memory_cluster):
    node = await reporting(memory_cluster, n1=[lun_on(*ARRAY_PORTS), FLASH_ARRAY])
    assert await label(node, B0, fabric="red") == []
    [warning] = await label(node, A0, controller="x")
    assert "now belong to controller x too" in warning and A1.removeprefix("fc:") in warning
    [warning] = await label(node, A1, controller="y")
    assert "name different controllers" in warning


async def test_a_label_warns_if_the_ports_of_its_controller_share_no_luns(memory_cluster):
    node = await reporting(memory_cluster, n1=[lun_on(A0, A1), lun_on(B0, B1, wwid="36other")])
    [warning] = await label(node, A0, B0, controller="x")
    assert "share no LUNs" in warning
    assert await label(node, A1, name="unrelated") == []


async def test_a_label_warns_if_it_splits_an_array(node):
    await label(node, f"array@{A0}", array="x")
    [warning] = await label(node, A0, array="y")
    assert "are now on several" in warning
