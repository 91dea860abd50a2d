"""Paths whose size differs from their namespace's: the reader, the node's diagnosis, and the readers of its cell."""

from dataclasses import replace

import pytest

from agent.cluster.diagnosis.rows.nvme import diagnose_subsystem
from agent.cluster.san.patterns import subsystem_patterns
from apply.health.nvme.cells import observe_nvme
from apply.health.nvme.luns import namespace_cells
from store.health.matrix import EffectiveCell, Expectation, read_state
from tests.apply.health.nvme.subsystems import NQN, SubsystemHost, diagnose, subsystem

BOTH = ("optimized", "optimized")
SOUND = subsystem("live", "live", BOTH, BOTH)
CODE = "path-size-mismatch"


def resized(first="live", second="live", ana=BOTH):
    """Return a subsystem whose first namespace has another size on the second controller."""
    found = subsystem(first, second, ana, BOTH)
    return replace(found, namespaces=(replace(found.namespaces[0], other_sizes=frozenset({"nvme1"})), found.namespaces[1]))


def findings(cell):
    cells = {"n1": EffectiveCell(read_state(cell.state), cell.reasons, cell)}
    return diagnose_subsystem(NQN, cells, Expectation(frozenset(cells), wanted=True), ()).findings


@pytest.mark.parametrize(("size", "expected"), [("2097152", set()), ("", set()), ("1024", {"nvme1"}), ("4194304", {"nvme1"})])
def test_the_size_of_each_path_is_compared(tmp_path, size, expected):
    host = SubsystemHost(tmp_path)
    place = host.subsystem()
    host.controller(place, 0, 0)
    second = host.controller(place, 1, 1)
    host.namespace(place, 0, 1, {0: "optimized", 1: "optimized"})
    host.write(f"{second}/nvme0c1n1/size", size)
    assert host.sysfs.scan().subsystems[0].namespaces[0].other_sizes == expected


def test_the_path_stops_counting_immediately_and_is_a_problem_if_that_lasts():
    cells = diagnose(SOUND, resized(), resized(), SOUND, resized())
    assert [cell.reasons for cell in cells] == [(), (), (CODE,), (), ()]
    assert [namespace_cells(cell)["eui.1"].detail["paths"]["usable"] for cell in cells] == [2, 1, 1, 2, 1]
    assert [path.state for path in subsystem_patterns(cells[1])[0]["eui.1"].paths] == ["working", "lost"]
    assert [(cell.state, cell.reasons) for cell in namespace_cells(cells[2]).values()] == [("degraded", (CODE,)), ("healthy", ())]


def test_a_restart_of_the_agent_does_not_hide_it():
    assert [cell.reasons for cell in diagnose(resized(), resized(), step=1.0)] == [(CODE,)] * 2


def test_io_waits_if_no_other_path_is_left_and_every_step_is_the_rescan():
    [cell] = diagnose(resized("connecting"))
    assert (cell.state, cell.detail["flags"]) == ("failed", ["io-hangs"])
    with_rescan = {item.code for item in findings(cell) if "`nvme ns-rescan /dev/nvme1`" in item.hint}
    assert with_rescan == {CODE, "all-paths-failed", "io-hangs"}


def test_the_step_checks_every_namespace_that_the_rescan_could_shrink():
    found = resized()
    [cell] = diagnose(replace(found, namespaces=tuple(replace(item, other_sizes=frozenset({"nvme1"})) for item in found.namespaces)))
    [finding] = findings(cell)
    assert "`nvme id-ns /dev/nvme1 -n 1; nvme id-ns /dev/nvme1 -n 2`" in finding.hint


def test_the_size_is_not_blamed_for_a_path_that_is_down_anyway():
    assert diagnose(resized(second="connecting"))[0].reasons == ("controller-lost",)
    assert [item.code for item in findings(diagnose(resized(second="connecting"))[0])] == ["controller-lost"]
    assert diagnose(resized(ana=("optimized", "inaccessible")))[0].reasons == ("ana-inaccessible",)


def test_a_standby_path_with_another_size_cannot_take_over():
    [cell] = observe_nvme([resized(ana=("optimized", "inaccessible"))], {}, {}, 0.0, 1e9, [NQN]).cells
    assert cell.reasons == (CODE,)
