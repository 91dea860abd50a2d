"""After a restart of all agents, an alert is sent if other ports are down than the last alert has reported."""

from pathlib import Path

import msgspec
import pytest

from agent.features.alerts.delivery_state import decode_sent
from agent.features.alerts.down_ports import down_ports, has_unreported_port
from agent.features.alerts.problem_tracker import AlertFinding, PathSummary, ProblemTracker
from agent.features.alerts.schedule import Schedule
from scripts.golden.alerts import alert_port_files
from store.codes.finding import Subject, finding
from store.codes.maps import FLAPPING, PATH_FAILED
from store.limits import limit
from tests.agent.features.alerts.schedules import NAMES, World


def down(*array_ports, node="n3", code=PATH_FAILED):
    gone = tuple(f"fc:0x2100000000000001>0x50000000{port:08x}" for port in array_ports)
    return AlertFinding(finding(code, about=Subject.LUN, ids=["a"], nodes=[node]), PathSummary(2, 4, gone))


def restart_all(world, *, keeps_ports):
    sent = decode_sent(msgspec.json.encode(world.nodes["n1"][1].report.sent))
    for name in NAMES:
        schedule = Schedule(name, 120, 86_400)
        schedule.merge_sent(sent if keeps_ports else msgspec.structs.replace(sent, ports=msgspec.UNSET), world.now - sent.at, world.now)
        world.nodes[name] = (ProblemTracker(30), schedule)


@pytest.mark.parametrize(
    ("after", "keeps_ports", "expected"),
    [(down(1, 3), True, ["change"]), (down(1, 2), True, []), (down(1), True, []), (down(1, 2), False, [])],
    ids=["another port", "the same ports", "a port is no longer expected", "the record of an older version"],
)
def test_only_another_down_port_is_reported_after_a_restart(after, keeps_ports, expected):
    world = World()
    assert len(world.run(200, down(1, 2))) == 1
    restart_all(world, keeps_ports=keeps_ports)
    assert [kind for _, _, kind in world.run(400, after)] == expected


def test_a_flapping_lun_may_have_other_paths_down():
    assert not has_unreported_port([down(2, code=FLAPPING)], down_ports([down(1)]))


def test_the_record_of_a_large_cluster_fits_into_a_cell():
    ports = down_ports(down(*range(30), node=f"{number:063}") for number in range(300))
    assert ports and len(msgspec.msgpack.encode(ports)) < limit("cell_bytes") / 4


def test_the_released_format_is_read_and_hashed_the_same():
    stored = decode_sent((Path(__file__).parents[3] / "data/golden/alert_ports-1/record.json").read_bytes())
    assert stored.ports and stored == decode_sent(dict(alert_port_files())["record.json"])
