"""The problems that the web page shows on every panel."""

import math
from typing import Any

import pytest

from agent.cluster.diagnosis.grouped.listing import problem_list
from agent.cluster.problems.sources import Contribution
from agent.reports import headlines as report
from agent.reports.headlines import headlines_json
from tests.agent.reports.reported_san import A0, LUNS, San, ports

pytestmark = pytest.mark.anyio


async def test_an_error_has_only_its_own_guests_and_a_warning_is_no_error(memory_cluster: Any) -> None:
    san = San(memory_cluster("n1", "n2", "n3"))
    await san.report(ports(A0))
    headlines = await headlines_json(san.n1.shown())
    assert headlines["errors"] == [] and [cause["paths"] for cause in headlines["causes"]] == [36]

    await san.report(lambda node, wwid, port: port == A0 or (node, wwid) == ("n2", LUNS[3]))
    [error] = (await headlines_json(san.n1.shown()))["errors"]
    assert (error["code"], error["names"], error["nodes"]) == ("all-paths-failed", [LUNS[3]], ["n2"])
    guests = {"running": [{"type": "vm", "id": 102, "name": "db"}], "omitted": 0, "complete": True}
    assert error["affects"] == [{"node": "n2", "storages": [], "guests": guests}]
    assert error["since"] is not None and "mapped" in error["hint"] and "--dead" not in error["hint"], "the other node reaches it"


async def port_and_lun_down(memory_cluster: Any) -> San:
    san = San(memory_cluster("n1", "n2", "n3"))
    await san.report(lambda _node, wwid, port: port == A0 or wwid == LUNS[3])
    return san


async def test_the_problems_are_those_of_the_status(memory_cluster: Any) -> None:
    san = await port_and_lun_down(memory_cluster)
    headlines, expected = await headlines_json(san.n1.shown()), san.n1.status()["problems"]
    fields = expected[0].keys() - {"since"}
    assert [{name: problem[name] for name in fields} for problem in headlines["problems"]] == [
        {name: problem[name] for name in fields} for problem in expected
    ]
    assert headlines["omitted_problems"] == {}
    lun, port = headlines["problems"]
    assert (lun["severity"], lun["names"], lun["paths_left"], lun["standard_step"]) == ("error", [LUNS[3]], 0, "lun")
    assert (port["severity"], port["paths_left"], port["standard_step"]) == ("warning", 3, "down")
    assert port["count"] == len(LUNS) - 1 and LUNS[3] not in port["names"]


async def test_a_problem_keeps_its_start(memory_cluster: Any) -> None:
    san = San(memory_cluster("n1", "n2", "n3"))
    await san.report(ports(A0))
    node = san.n1.shown()
    await headlines_json(node)
    [problem] = problem_list(node.problems.snapshot()).problems
    assert node.problems.recorder.starts.of(problem, math.inf).at < math.inf


async def test_problems_beyond_the_limit_are_counted(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(report, "MAX_PROBLEMS", 1)
    san = await port_and_lun_down(memory_cluster)
    headlines = await headlines_json(san.n1.shown())
    assert [problem["severity"] for problem in headlines["problems"]] == ["error"]
    assert headlines["omitted_problems"] == {"warning": 1}


async def test_a_step_that_advises_otherwise_is_not_standard(memory_cluster: Any) -> None:
    san = await port_and_lun_down(memory_cluster)
    node = san.n1.shown()
    node.problems.sources.append(lambda _scope: Contribution(hints={LUNS[3]: "Do not restore the paths"}))
    lun, _ = (await headlines_json(node))["problems"]
    assert lun["hint"].endswith("Do not restore the paths") and lun["standard_step"] is None


async def test_the_state_and_the_counts_of_a_healthy_cluster_have_no_zeros(memory_cluster: Any) -> None:
    san = San(memory_cluster("n1", "n2", "n3"))
    await san.report(ports())
    headlines = await headlines_json(san.n1.shown())
    assert (headlines["cluster_state"], headlines["maintenance"]) == (san.n1.status()["cluster_state"], [])
    watched = {name: dict(counts) for name, counts in headlines["watched"].items()}
    assert watched == {"nodes": {"online": 3}, "luns": {"healthy": 12}, "paths": {"up": 144}, "guests": {"running": 3}}


async def test_a_guest_is_counted_by_the_worst_problem_on_its_own_node(memory_cluster: Any) -> None:
    san = San(memory_cluster("n1", "n2", "n3"))
    await san.report(lambda node, wwid, port: (node, wwid) == ("n2", LUNS[3]) or (node, wwid, port) == ("n3", LUNS[5], A0))
    headlines = await headlines_json(san.n1.shown())
    assert headlines["cluster_state"] == "partial"
    assert headlines["watched"]["guests"] == {"no-access": 1, "affected": 1, "running": 1}
    assert headlines["watched"]["luns"] == {"partial": 1, "degraded": 1, "healthy": 10}
    assert headlines["watched"]["paths"] == {"down": 5, "up": 139}


async def test_the_open_maintenances_are_those_of_the_status(memory_cluster: Any) -> None:
    san = San(memory_cluster("n1", "n2", "n3"))
    await san.report(ports(A0))
    await san.maintain(A0)
    [window] = (await headlines_json(san.n1.shown()))["maintenance"]
    assert [window] == san.n1.status()["maintenance"]


async def test_a_degraded_guest_is_counted_during_maintenance_as_in_the_list_of_guests(memory_cluster: Any) -> None:
    san = San(memory_cluster("n1", "n2", "n3"))
    await san.report(ports(A0))
    await san.maintain(A0)
    assert (await headlines_json(san.n1.shown()))["watched"]["guests"] == {"affected": 3}
