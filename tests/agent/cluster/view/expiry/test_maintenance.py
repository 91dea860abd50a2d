"""Maintenance mode: its stored value, permissions, expiry, and effect on roll-ups."""

from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec import UNSET

from agent.api.operations.matrix import matrix_version
from agent.cluster.view import cluster_view
from agent.cluster.view.expiry import timers
from agent.cluster.view.expiry.maintenance import MAINTENANCE_PREFIX, Maintenance, maintenance_value, read_maintenance, requested_value
from agent.edits.writer import ExpectedDigests
from agent.features.membership import members
from agent.reports.status import node_json
from store.errors import PathmeshError, UsageError
from store.health.cells import MULTIPATH_MAP, Cell
from store.replica.auth.members import MemberState, Role, member_value
from tests.support.waiting import until

A = "3624a9370e92ace0b12e941bf000cb4d5"
times = st.floats(0, 4e9)


@given(st.text(max_size=40), times, st.none() | times)
def test_a_maintenance_value_round_trips(reason: str, since: float, expires: float | None) -> None:
    found = read_maintenance([(MAINTENANCE_PREFIX + "n2", maintenance_value(reason, since, expires))])["n2"]
    assert found.reason == reason and abs(found.since - since) <= 0.5
    assert (found.expires is None) is (expires is None) and abs((found.expires or 0) - (expires or 0)) <= 0.5


@given(st.dictionaries(st.sampled_from(["since", "expires", "reason", "x"]), st.text(max_size=20)))
def test_a_malformed_value_is_not_maintenance(options: dict[str, str]) -> None:
    for found in read_maintenance([(MAINTENANCE_PREFIX + "n2", options), ("ack/n2/x", options)]).values():
        assert found.since >= 0 and found.json()["since"]


@pytest.mark.parametrize(
    ("active", "reason", "seconds", "expires"),
    [
        (None, "", UNSET, "86400"),
        (None, "", None, ""),
        (None, "", 60, "60"),
        (Maintenance("", 0, 7200), "", UNSET, "86400"),
        (Maintenance("", 0, 86_000), "", UNSET, None),
        (Maintenance("", 0, None), "", UNSET, None),
        (Maintenance("", 0, None), "", None, None),
        (Maintenance("", 0, None), "other", UNSET, ""),
        (Maintenance("", 0, 900_000), "other", UNSET, "900000"),
        (Maintenance("", 0, None), "", 60, "60"),
        (Maintenance("", 0, 60), "", None, ""),
    ],
)
def test_the_default_length_is_a_day_and_shortens_nothing(active: Any, reason: str, seconds: Any, expires: str | None) -> None:
    value = requested_value(active, reason, seconds, 0)
    assert (value and value["expires"]) == expires


def test_maintenance_expires() -> None:
    assert (
        Maintenance("", 0.0, None).is_active(1e12)
        and Maintenance("", 0.0, 50.0).is_active(49.9)
        and not Maintenance("", 0.0, 50.0).is_active(50.0)
    )


@pytest.mark.anyio
async def test_a_node_in_maintenance_is_shown_but_not_counted(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = memory_cluster("n1", "n2", roles={"n2": Role.EDITOR})
    first, second = cluster["n1"], cluster["n2"]
    await first.writer.change({f"wwid/{A}": {"nodes": "n1,n2"}}, ExpectedDigests())
    await cluster.converged()
    first.runner.observe([Cell(MULTIPATH_MAP, A, "healthy", (), {}, {}, 1.0)])
    second.runner.observe([Cell(MULTIPATH_MAP, A, "failed", ("no-paths",), {}, {}, 1.0)])

    def state() -> str:
        for node in cluster.nodes.values():
            node.tick()
        return str(first.status()["luns"][0]["state"])

    await until("the failure is seen", lambda: state() == "partial")
    version = first.view.matrix.version
    assert await second.members.set_maintenance("n2", True, reason="new HBA", expires_seconds=60) is not None, "editors may"
    await cluster.converged()
    assert first.view.matrix.version > version
    document = first.status()
    [lun] = document["luns"]
    assert lun["state"] == document["cluster_state"] == "healthy", "n2 does not count"
    assert lun["nodes"]["n2"]["state"] == "failed", "and is shown as ever"
    assert [node["maintenance"] for node in document["nodes"]] == [False, True]
    [_, described] = first.members.describe()
    assert described["maintenance"]["reason"] == "new HBA" and described["maintenance"]["expires"] > described["maintenance"]["since"]

    later, steady = cluster_view.time.time() + 61, timers.boottime_ms() + 61_000
    version = first.view.matrix.version
    monkeypatch.setattr(cluster_view.time, "time", lambda: later)
    monkeypatch.setattr(timers, "boottime_ms", lambda: steady)
    assert first.view.matrix.version == version, "reading the version changes nothing"
    matrix_version(first)
    assert first.view.matrix.version > version, "an unchanged tag would hide that it has ended"
    assert state() == "partial" and node_json(first.shown(), "n2")["maintenance"] is False


@pytest.mark.anyio
async def test_maintenance_can_be_ended_changed_and_refused(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2", roles={"n2": Role.OBSERVER})
    first = cluster["n1"]
    assert await first.members.set_maintenance("n2", False) is None, "there is nothing to end"
    assert await first.members.set_maintenance("n2", True, dry_run=True) is None and not first.view.maintenance()
    await first.members.set_maintenance("n2", True)
    await first.members.set_maintenance("n2", True, reason="longer", expires_seconds=10)
    assert first.view.maintenance()["n2"].reason == "longer" and first.log.edits[-1].edit.reason == "longer"
    assert await first.members.set_maintenance("n2", False) is not None and not first.view.maintenance()
    with pytest.raises(UsageError) as unknown:
        await first.members.set_maintenance("n9", True)
    assert unknown.value.code == "not-found"
    await cluster.converged()
    with pytest.raises(PathmeshError) as forbidden:
        await cluster["n2"].members.set_maintenance("n1", True)
    assert forbidden.value.code == "forbidden"
    assert members.MAINTENANCE_PREFIX == MAINTENANCE_PREFIX


@pytest.mark.anyio
@pytest.mark.parametrize(("state", "words"), [(MemberState.LEFT, "n2 has left"), (MemberState.RETIRED, "no node named 'n2'")])
async def test_maintenance_is_only_for_active_members(memory_cluster: Any, state: MemberState, words: str) -> None:
    cluster = memory_cluster("n1", "n2")
    first = cluster["n1"]
    await first.writer.record({"member/n2": member_value(msgspec.structs.replace(cluster["n2"].engine.member, state=state))})
    with pytest.raises(UsageError, match=words) as away:
        await first.members.set_maintenance("n2", True)
    assert away.value.code == "not-found" and not first.view.maintenance()


@pytest.mark.anyio
@pytest.mark.parametrize("ahead", [-86_400, 86_400])
async def test_the_authors_clock_does_not_determine_the_expiry(memory_cluster: Any, ahead: int) -> None:
    cluster, now = memory_cluster("n1", "n2"), cluster_view.time.time()
    await cluster["n2"].writer.record({MAINTENANCE_PREFIX + "n2": maintenance_value("", now + ahead, now + ahead + 600)})
    await cluster.converged()
    assert now + 599 <= cluster["n1"].view.maintenance()["n2"].expires <= cluster_view.time.time() + 601
