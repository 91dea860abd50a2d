"""Problems as a person counts them, on two agents in virtual time: one for each fault, with its own guests and one next step."""

import json
from itertools import combinations

import pytest

from agent.cluster.problems.starts import SETTLE_SECONDS
from agent.demo.setups.catalogue import SETUPS
from tests.agent.cluster.problems.two_agents import allow_repeated_failures, problems, running
from tests.agent.cluster.san.setups.admin import Admin, targets, true_labels
from tests.agent.cluster.san.setups.cluster import POLL_SECONDS
from tests.agent.features.incidents.night import running_night

pytestmark = pytest.mark.slow

LUN = "vm-02"
ORDINARY_SETUPS = ("pure-fc", "nvme-tcp", "group-address")
"""One setup each for Fibre Channel, NVMe and iSCSI, the last with a label. The others run nightly."""


def guests(problem):
    return sorted(guest["id"] for guest in problem["guests"])


def prepare(night):
    """Label the controllers, and accept the weaknesses that the setup has by design. Return the parts whose failure takes paths down."""
    wiring = night.hosts.wiring
    night.cluster.run("defaults", "set", "learn-window=0", "failback=immediate")
    night.cluster.wait(3 * POLL_SECONDS)
    admin = Admin(night.cluster, wiring)
    # Behind a group address, only a label shows that the ports of two hosts share a switch.
    fields = ("array", "controller", "fabric") if night.hosts.setup == "group-address" else ("array", "controller")
    admin.label({key: value for key, value in true_labels(wiring).items() if key[1] in fields})
    admin.accept_warnings()
    assert problems(night) == []
    parts = [part for part in targets(wiring) if part.kind in ("array-port", "host-port", "controller", "fabric")]
    return [part for part in parts if not (part.kind == "controller" and part.ports[0].moves_to)]


def problems_during(night, *faults, vanish=False):
    is_nvme = night.hosts.wiring.transport == "nvme"  # a controller may reconnect for half a minute before that is a problem
    names = [name for fault in faults for name in getattr(fault, "names", [fault])]
    night.fail(*names, vanish=vanish, seconds=(6 if is_nvme else 2) * POLL_SECONDS)
    found = problems(night)
    night.restore()
    assert problems(night) == []
    return found


@pytest.fixture
def no_flapping(monkeypatch):
    allow_repeated_failures(monkeypatch)


@pytest.mark.usefixtures("no_flapping")
@pytest.mark.parametrize("every_part", [False, pytest.param(True, marks=pytest.mark.nightly)])
@pytest.mark.parametrize("setup", [pytest.param(name, marks=() if name in ORDINARY_SETUPS else pytest.mark.nightly) for name in SETUPS])
def test_each_fault_of_the_catalogue_is_one_problem(setup, every_part):
    with running_night(setup) as night:
        parts = prepare(night)
        of_kind = {part.kind: part for part in parts}
        for fault in (*(parts if every_part else of_kind.values()), LUN):
            for vanish in (False, True) if every_part else (False,):
                found = problems_during(night, fault, vanish=vanish)
                assert len(found) == 1, (fault, vanish, found)
        # The first array port and the last host port are in different fabrics. A group address is the array's only port.
        first_port = [part for part in parts if part.kind == "array-port" and setup != "group-address"][:1]
        for pair in combinations((*first_port, of_kind["host-port"], LUN), 2):
            found = problems_during(night, *pair)
            assert len(found) == 2, (pair, found)


def test_a_dead_lun_and_a_failed_port_each_have_their_own_harm():
    with running(guests=True) as night:
        night.fail(LUN, "CT0.FC0", seconds=3 * POLL_SECONDS)
        dead, port = problems(night)
        assert (dead["severity"], dead["ids"], guests(dead)) == ("error", [night.hosts.wwids[LUN]], [102])
        assert (port["severity"], len(port["ids"]), guests(port)) == ("warning", 3, [101, 103, 104])
        assert "no path" not in port["message"] and "I/O is waiting" in dead["message"]

        screen, check = night.cluster.run("status").stdout, night.cluster.run("check", check=False).stdout
        for text in (screen, check):
            assert text.index(dead["id"]) < text.index("VM 102") < text.index(port["id"]) and dead["message"][:-1] in text
        assert "--dead" not in screen and "io-hangs" not in screen
        details = night.cluster.run("status", dead["id"]).stdout
        assert all(word in details for word in ("io-hangs", "all-paths-failed", f"lun retire {LUN} --dead", "PATHS"))
        assert {path["node"] for path in night.json("status", port["id"])["paths"]} == {"n1", "n2"}
        assert len(night.json("status", port["id"])["paths"]) == 2

        of_node = night.cluster.run("check", "--node", "n1", check=False).stdout
        assert dead["id"] in of_node and port["id"] in of_node and "VM 102" not in of_node and "VM 104" not in of_node
        assert dead["id"] not in night.cluster.run("check", "--lun", "vm-01", check=False).stdout


def test_the_id_is_equal_on_all_nodes_and_the_start_stays():
    with running(guests=True) as night:
        night.cluster.wait(2 * SETTLE_SECONDS)  # without alerts, and without a request
        night.fail("CT0.FC0")
        [first] = problems(night)
        night.fail(LUN)
        dead, port = problems(night)
        assert (port["id"], port["since"], port["since_before"]) == (first["id"], first["since"], False) and dead["since"] > port["since"]
        on_n2 = night.cluster.run("--socket", str(night.cluster._settings["n2"].api.socket), "status", "--json").stdout
        assert [(item["id"], item["since_before"]) for item in json.loads(on_n2)["problems"]] == [(dead["id"], False), (port["id"], False)]


def test_an_old_id_is_explained():
    with running() as night:
        night.fail("CT0.FC0")
        [problem] = problems(night)
        night.restore()
        ended = night.cluster.run("status", problem["id"], check=False)
        assert ended.returncode != 0 and "ended at" in ended.stderr and "audit" in ended.stderr
        night.cluster.run("lun", "set", LUN, f"alias={problem['id']}")
        assert night.json("status", problem["id"])["wwid"] == night.hosts.wwids[LUN]
        night.fail("CT0.FC0")
        assert night.json("status", problem["id"])["id"] == problem["id"], "only a current problem precedes a LUN of that name"


def test_a_port_in_maintenance_stays_planned_while_a_lun_is_dead():
    with running(guests=True) as night:
        night.fail("CT0.FC0")
        night.cluster.run("san", "maintenance", problems(night)[0]["cause"], "on", "--even-if-unsafe", "--reason", "firmware")
        night.fail(LUN, seconds=3 * POLL_SECONDS)
        assert [(problem["severity"], guests(problem)) for problem in problems(night)] == [("error", [102]), ("info", [101, 103, 104])]


def test_the_loss_of_all_paths_through_two_parts_makes_both_errors():
    with running(guests=True) as night:
        night.fail("A", "n1-hba1", seconds=3 * POLL_SECONDS)
        found = problems(night)
        assert [problem["severity"] for problem in found] == ["error", "error"]
        assert all([guest["id"] for guest in problem["guests"][:2]] == [101, 103] for problem in found)
