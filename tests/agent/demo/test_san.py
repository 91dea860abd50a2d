"""The simulated SANs of the demo, and the faults that `scripts/san` injects."""

import re
import sys
import tomllib
from pathlib import Path

import pytest

from agent.demo import changes
from agent.demo.sample import configure
from agent.demo.san import SimulatedSan
from agent.demo.setups.catalogue import SETUPS
from apply import simulated
from apply.host.kernel.nvme_subsystems import NvmeSysfs
from apply.simulated import lun_file
from apply.simulated.lun_file import parse_host
from apply.simulated.multipathd import config_files
from scripts.cluster import demo, san_faults
from store.errors import UsageError
from tests.agent.cluster.san.setups.nodes import virtual_nodes

MANUAL = Path(__file__).parents[3] / "docs/reference/demo-setups.md"


def written(directory, setup, *faults):
    (directory / "n1/etc").mkdir(parents=True, exist_ok=True)
    san = SimulatedSan(directory, 1, 2, guests=True, setup=setup)
    san.fail(*faults)
    san.write()
    return san


def working_paths(directory):
    """Return the number of working paths of n1's first LUN."""
    file = directory / "n1/luns.toml"
    if luns := parse_host(file.read_bytes(), file)[0]:
        return sum(path.state.usable for path in luns[0].paths)
    (subsystem,) = NvmeSysfs(directory / "n1/multipathd.sock.host/sys").scan().subsystems
    return sum(controller.state == "live" for controller in subsystem.controllers)


@pytest.mark.parametrize("setup", SETUPS)
def test_a_setup_has_the_paths_that_the_manual_lists(tmp_path, setup):
    written(tmp_path, setup)
    (row,) = [line for line in MANUAL.read_text().splitlines() if line.startswith(f"| `{setup}` |")]
    assert row.endswith(f"| {working_paths(tmp_path)} |")


def test_the_file_of_a_simulated_host_is_described():
    text = MANUAL.read_text()
    [example] = re.findall(r"(?s)```toml\n(.*?)```", text)
    [lun] = parse_host(example.encode(), MANUAL)[0]
    assert [path.state.usable for path in lun.paths] == [True, False] and lun.users.guests[0].name == "db1"
    fields = {*lun_file._LUN_FIELDS, *lun_file._PATH_FIELDS, *lun_file._GUEST_FIELDS, *lun_file._PORT_FIELDS} - {"path", "guest"}
    assert {*fields, *lun_file.STATE_WORDS, *lun_file.FAULTS} <= set(re.findall(r"[\w-]+", simulated.__doc__))


@pytest.mark.parametrize(
    ("setup", "faults", "expected"),
    [
        ("pure-fc", "CT0", 2),
        ("ibm-fc", "node1", 4),
        ("ibm-fc", "node1 node2.p1", 2),
        ("ibm-fc", "node1 node2", 0),
        ("3par", "0:1:1", 7),
        ("3par", "node2 3:1:1", 6),
        ("3par", "node0 node2", 0),
        ("ontap-svms", "node1.e0c", 3),
        ("ontap-svms", "svm2.lif1a", 4),
        ("group-address", "CM0", 2),
        ("npiv", "n1-hba0", 4),
        ("npiv", "n1-hba0v", 6),
        ("stretched", "east", 4),
        ("two-arrays", "new", 4),
        ("direct-sas", "ctrl-A", 1),
        ("nvme-tcp", "A CT0", 1),
    ],
)
def test_a_fault_follows_the_true_wiring(tmp_path, setup, faults, expected):
    written(tmp_path, setup)
    written(tmp_path, setup, *faults.split())
    assert working_paths(tmp_path) == expected


@pytest.mark.parametrize(("faults", "priorities"), [((), {10}), (("ctrl-A",), set())])
def test_the_partner_takes_over_the_optimized_paths(tmp_path, faults, priorities):
    paths = tomllib.loads(written(tmp_path, "me5-iscsi", *faults).lun_file("n1"))["lun"][0]["path"]
    assert {path["prio"] for path in paths if "prio" in path} == priorities


def test_moving_ports_fail_and_then_return(tmp_path, monkeypatch):
    written(tmp_path, "ibm-fc")
    during_takeover = []
    monkeypatch.setattr(changes.time, "sleep", lambda _: during_takeover.append(working_paths(tmp_path)))
    monkeypatch.setattr(sys, "argv", ["san", "fail", "node1", "--dir", str(tmp_path)])
    assert san_faults.main() == 0
    assert (during_takeover, working_paths(tmp_path)) == ([2], 4)


def test_the_agents_poll_in_each_phase_of_a_failure_and_a_return(tmp_path, monkeypatch):
    def poll(client):
        file = tmp_path / "n1/luns.toml"
        polled.append(parse_host(file.read_bytes(), file)[0][0].paths[0].phase.value)
        return True

    written(tmp_path, "pure-fc")
    monkeypatch.setattr(changes, "_refresh", poll)
    for action, phases in (
        ("fail", "blocked failed failed"),
        ("restore", "mapped mapped"),
        ("remove", "blocked failed removed removed"),
        ("restore", "scanned handled mapped mapped"),
    ):
        polled = []
        changes.change_san(tmp_path, action, ["CT0"])
        assert polled == phases.split()


def test_restore_undoes_every_fault_of_a_part_or_of_all(tmp_path):
    healthy = written(tmp_path, "pure-fc").lun_file("n1")
    for action, part in (("fail", "CT0"), ("slow", "CT0"), ("slow", "A"), ("unmap", "vm-01"), ("unmap", "vm-01"), ("unmap", "vm-02")):
        changes.change_san(tmp_path, action, [part])
    assert changes.change_san(tmp_path, "restore", ["CT0", "vm-02"]) == ["down: nothing", "slow: A", "unmapped: vm-01"]
    with pytest.raises(UsageError, match=r"CT0 has no fault \(parts with a fault: A, vm-01\)"):
        changes.change_san(tmp_path, "restore", ["CT0"])
    assert changes.change_san(tmp_path, "restore", []) == ["down: nothing", changes._SLOW_ENDS]
    assert (tmp_path / "n1/luns.toml").read_text() == healthy


@pytest.mark.parametrize(
    ("setup", "failed", "part", "is_reported"),
    [
        ("pure-fc", "", "n1+CT0", True),
        ("pure-fc", "CT1", "CT0", False),
        ("pure-fc", "", "vm-01", False),
        ("pure-fc", "", "pure", False),
        ("me5-iscsi", "", "A0", True),
        ("me5-iscsi", "", "ctrl-A", False),
        ("nvme-tcp", "", "CT0", False),
    ],
)
def test_slow_says_whether_pathmesh_can_notice(tmp_path, setup, failed, part, is_reported):
    written(tmp_path, setup, *failed.split())
    assert changes.change_san(tmp_path, "slow", [part]) == [
        f"slow: {part}",
        changes._SLOW_REPORTED if is_reported else changes._SLOW_UNREPORTED,
    ]


@pytest.mark.slow
def test_the_audit_reads_the_main_file_that_the_simulated_multipathd_reads():
    with virtual_nodes(1) as cluster:
        [node], san = cluster.nodes, SimulatedSan(cluster.directory, 1, 1, guests=True)
        san.write()
        san.write_device_table()
        [main_file] = config_files(node.etc)

        def reboot_answer():
            return node.get("/v1/audit?refresh=1")["answers"]["reboot"]["answer"]

        with cluster.running():
            configure(cluster.run, san)
            cluster.wait(40)
            assert reboot_answer() == "yes"
            main_file.write_text(main_file.read_text() + 'blacklist {\ndevnode "^sd"\n}\n')
            cluster.wait(40)
            assert reboot_answer() == "no"


@pytest.mark.slow
def test_an_agent_reports_a_slow_port_and_an_unmapped_lun_until_they_are_restored():
    with virtual_nodes(1) as cluster:
        [node], san = cluster.nodes, SimulatedSan(cluster.directory, 1, 3, guests=True, iops=50)
        san.write()
        san.write_device_table()

        def states():
            return {lun["alias"]: (lun["state"], lun["nodes"]["n1"]["reasons"]) for lun in node.get("/v1/status")["luns"]}

        with cluster.running():
            configure(cluster.run, san)
            cluster.wait_for("all are healthy", lambda: list(states().values()) == 3 * [("healthy", [])])
            san.slow("CT1.FC1")
            san.unmap("vm-03")
            san.write()
            cluster.wait_for("the slow paths", lambda: states()["vm-01"] == states()["vm-02"] == ("degraded", ["path-slow"]))
            assert states()["vm-03"][0] == "failed"
            assert any(san.wiring.port("CT1.FC1").address in problem["message"] for problem in node.get("/v1/status")["problems"])
            san.reset()
            san.write()
            cluster.wait_for("no problem is left", lambda: not node.get("/v1/status")["problems"])


def test_an_unknown_name_lists_the_setups(monkeypatch, capsys):
    monkeypatch.setattr(sys, "argv", ["demo", "--san", "other"])
    with pytest.raises(SystemExit, match="2"):
        demo.main()
    assert ", ".join(SETUPS) in capsys.readouterr().err


def test_the_case_of_a_part_is_ignored(tmp_path):
    written(tmp_path, "pure-fc")
    assert changes.change_san(tmp_path, "fail", ["N1+ct0"]) == ["down: n1+CT0"]


@pytest.mark.parametrize("setup", ["", "me5-iscsi"])
def test_only_optimized_paths_carry_traffic(tmp_path, setup):
    [lun] = tomllib.loads(SimulatedSan(tmp_path, 1, luns=1, iops=50, setup=setup).lun_file("n1"))["lun"]
    assert [path.get("iops") for path in lun["path"]] == [None if "prio" in path else 50 for path in lun["path"]]
