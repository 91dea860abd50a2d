"""A namespace gets only those problems of its subsystem that apply to it."""

import pytest

from apply.health.nvme.luns import disk_cells
from store.health.cells import NVME_SUBSYSTEM, Cell

GOOD = {"a": "optimized", "b": "optimized"}
DEAD = {"state": "failed", "paths": {"a": "inaccessible", "b": "inaccessible"}}
ANA, LOST, FAILED, SLOW = "ana-inaccessible", "controller-lost", "all-paths-failed", "no-optimized"


def subsystem_cell(state, reasons, namespace=None, second="live", **more):
    """Return the cell of a subsystem with the controllers a and b, and the namespace eui.1."""
    paths = [{"id": "a", "class": "active", "state": "live"}]
    paths += [{"id": "b", "class": "active" if second == "live" else "failed", "state": second}] if second else []
    listed = [{"wwid": "eui.1", "state": "healthy", "paths": GOOD} | (namespace or {})]
    return Cell(NVME_SUBSYSTEM, "nqn.a", state, tuple(reasons), {"path_list": paths, "namespaces": listed, **more})


@pytest.mark.parametrize(
    ("subsystem", "state", "reasons", "usable"),
    [
        (subsystem_cell("healthy", []), "healthy", [], 2),
        (subsystem_cell("failed", ["namespace-lost", ANA, FAILED, SLOW]), "healthy", [], 2),
        (subsystem_cell("failed", ["namespace-lost", FAILED], DEAD), "failed", [FAILED], 0),
        (subsystem_cell("failed", [ANA, FAILED], DEAD), "failed", [ANA, FAILED], 0),
        (subsystem_cell("degraded", [ANA], {"state": "degraded", "paths": {"a": "none"}, "missing_paths": ["b"]}), "degraded", [ANA], 1),
        (subsystem_cell("degraded", [SLOW], {"state": "degraded", "paths": dict.fromkeys("ab", "non-optimized")}), "degraded", [SLOW], 2),
        (subsystem_cell("degraded", [LOST], second="connecting"), "degraded", [LOST], 1),
        (subsystem_cell("degraded", [], second="", missing_paths=["b"]), "degraded", [], 1),
        (subsystem_cell("degraded", ["path-suspect"]), "healthy", [], 2),
        (subsystem_cell("degraded", [], path_list=[{"id": "a", "class": "from-the-future", "state": "resetting"}]), "healthy", [], 0),
        (subsystem_cell("unexpected", ["detaching"], DEAD), "unexpected", ["detaching"], 0),
        (subsystem_cell("unknown", ["not-reported"]), "unknown", ["not-reported"], 2),
        (subsystem_cell("pending", ["paths-settling"], DEAD), "pending", ["paths-settling"], 0),
        (subsystem_cell("pending", []), "healthy", [], 2),
    ],
)
def test_the_state_of_a_namespace(subsystem, state, reasons, usable):
    [cell] = disk_cells(subsystem).values()
    assert (cell.state, list(cell.reasons), cell.detail["paths"]["usable"]) == (state, reasons, usable)


@pytest.mark.parametrize(("namespace", "flags"), [(DEAD, ["io-hangs"]), ({}, [])])
def test_io_hangs_only_on_a_failed_namespace(namespace, flags):
    assert (
        list(disk_cells(subsystem_cell("failed", [], namespace, flags=["io-hangs", "namespace-replaced"]))["eui.1"].detail["flags"])
        == flags
    )


def test_a_namespace_that_the_kernel_is_removing_has_no_cell():
    assert not disk_cells(subsystem_cell("healthy", [], {"wwid": ""}))


def test_a_namespace_keeps_its_guests_while_its_other_users_are_unknown():
    users = {"eui.1": {"guests": {"running": [], "omitted": 1}}}
    assert disk_cells(subsystem_cell("healthy", [], namespace_users=users))["eui.1"].detail["guests"]["omitted"] == 1


@pytest.mark.parametrize(("ana", "classes"), [(None, []), ("optimized", ["active"]), ("inaccessible", ["failed"])])
def test_a_reconnecting_controller_keeps_the_path_that_it_had(ana, classes):
    controllers = [{"id": "a", "class": "active", "state": "connecting"}]
    cell = subsystem_cell("healthy", [], {"paths": {"a": ana} if ana else {}}, path_list=controllers)
    assert [path["class"] for path in disk_cells(cell)["eui.1"].detail["path_list"]] == classes
