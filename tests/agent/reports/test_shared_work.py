"""Reports that share their work between LUNs or requests give the answers of the plain computation."""

from dataclasses import replace
from random import Random
from types import SimpleNamespace
from unittest.mock import patch

import msgspec
import pytest

from agent.api.operations.cluster import map_entries
from agent.cluster.diagnosis import nagios
from agent.cluster.diagnosis.grouped import listing
from agent.cluster.diagnosis.scope import evidence_per_lun, scope_to_node
from agent.cluster.problems.collector import OwnFindings
from agent.cluster.problems.list_cache import ProblemListCache
from agent.cluster.view.queries.guests import running_guests
from agent.reports.guests import migration
from agent.reports.guests.report import GuestReport
from apply.cells.guests import Guest
from apply.cells.path_reasons import PATH_REASONS_CELL, DownPaths, PathReasons
from store.codes.finding import finding
from store.codes.node_lifecycle import DATABASE_LOST
from store.health.cells import MULTIPATH_MAP, Cell
from store.replica.feature_level import LEVEL_KEY, MAX_LEVEL, level_value
from tests.agent.reports import reported_san
from tests.agent.reports.reported_san import A0, A1, B0, LUNS, NODES, PORTS, San, lun_cell, ports

pytestmark = pytest.mark.anyio


def counted(module, name):
    return patch.object(module, name, wraps=getattr(module, name))


def reason_cell(reason):
    return Cell(*PATH_REASONS_CELL, "healthy", (), PathReasons(paths=[DownPaths(array_port=A0, reason=reason, rest=True)]).to_plain())


def random_faults(random):
    failed_ports = random.sample(PORTS, random.randrange(3))
    single = {(random.choice(NODES), random.choice(LUNS), random.choice(PORTS)) for _ in range(random.randrange(8))}
    return lambda node, wwid, port: port in failed_ports or (node, wwid, port) in single


async def report_users(san, monkeypatch, users_of, is_down):
    """Report the volume group and the guests that `users_of(node, number)` returns for each LUN."""

    def with_users(node, wwid, *arguments):
        cell = lun_cell(node, wwid, *arguments)
        group, guests = users_of(node, LUNS.index(wwid))
        users = {"used_by": [f"pv:{group}"], "guests": {"running": guests, "complete": group != "unlisted"}}
        return msgspec.structs.replace(cell, detail=cell.detail | users)

    monkeypatch.setattr(reported_san, "lun_cell", with_users)
    await san.report(ports(*PORTS))  # `report` waits only for other states
    await san.report(is_down)


async def test_the_findings_are_grouped_once_while_the_evidence_is_the_same(san: San) -> None:
    await san.n1.writer.record({LEVEL_KEY: level_value(MAX_LEVEL)})
    await san.n1.writer.record({f"san/label/{A0}": {"name": "CT0.FC0"}})
    san.extra["n1"] = [reason_cell("no-link")]
    await san.report(ports(A0))
    with counted(listing, "attribute") as attribute:
        for evidence in (san.problems.snapshot(), await san.problems.current(), await san.problems.copy()):
            assert evidence.reasons and listing.problem_list(evidence).problems
    assert attribute.call_count == 1


async def test_a_change_of_any_evidence_gives_another_list(san: San) -> None:
    first = san.problems.snapshot()
    await san.report(ports(A0))
    assert listing.problem_list(san.problems.snapshot()).problems
    assert not any(row.findings for row in first.rows[MULTIPATH_MAP].values())
    assert len(san.problems._lists._entries) == 1, "the lists of earlier rows are dropped"
    for reason in ("no-link", "left-fabric"):
        san.extra["n1"] = [reason_cell(reason)]
        await san.report(ports(A0))
        assert [entry.reason for entries in san.problems.snapshot().reasons._entries.values() for entry in entries] == [reason]
    san.problems.own = lambda: OwnFindings([finding(DATABASE_LOST, nodes=["n1"])])
    assert DATABASE_LOST in [problem.code for problem in listing.problem_list(san.problems.snapshot()).problems]


async def test_no_list_keeps_an_earlier_configuration(san: San) -> None:
    san.problems.of_resources()
    await san.n1.writer.record({"defaults": {"polling-interval": "7"}})
    current = san.problems.snapshot()
    assert [listed for _, listed in san.problems._lists._entries] == [current]


def described(listed):
    return [(problem.id, problem.message, problem.advice, problem.findings, problem.impact()) for problem in listed.problems]


@pytest.mark.parametrize("seed", range(3))
async def test_a_list_that_others_have_read_equals_a_new_one(san: San, seed: int) -> None:
    random = Random(seed)
    for step in range(4):
        if step == 2:
            await san.maintain(A0)
        await san.report(random_faults(random))
        whole = await san.problems.copy()
        nagios.check_luns(whole, set())
        for node in NODES:
            nagios.check_cluster(scope_to_node(whole, node))
            listing.problem_list(whole).on_node(node)
        shared = listing.problem_list(await san.problems.copy())
        assert shared is whole.grouped
        with patch.object(san.problems, "_lists", ProblemListCache()):
            assert described(shared) == described(listing.problem_list(await san.problems.copy()))


async def test_two_readers_that_group_at_the_same_time_get_the_same_groups(san: San) -> None:
    await san.report(ports(A0))
    listed = listing.problem_list(san.problems.snapshot())
    of_slow_reader = listing.ProblemList._groups.func
    assert listed._groups is of_slow_reader(listed)


@pytest.mark.parametrize("seed", range(6))
async def test_the_check_of_all_luns_equals_the_check_of_each(san: San, seed: int) -> None:
    if seed % 2:
        await san.maintain(A0)
    random = Random(seed)
    for _ in range(3):
        await san.report(random_faults(random))
        whole = await san.problems.copy()
        for evidence in (whole, whole, scope_to_node(whole, "n1"), scope_to_node(whole, "n2")):
            plain = [(row.id, nagios.check_lun_health(row, part)) for row, part in evidence_per_lun(evidence)]
            assert nagios.check_luns(evidence, set()) == plain


async def test_luns_in_one_situation_are_diagnosed_once_and_a_repeated_check_not_at_all(san: San) -> None:
    await san.report(ports(A0, B0))
    with counted(nagios, "diagnose_cluster") as diagnose:
        first = nagios.check_luns(await san.problems.copy(), set())
        assert nagios.check_luns(await san.problems.copy(), set()) is first
        assert (len(first), diagnose.call_count) == (len(LUNS), 1)
    assert nagios.check_luns(await san.problems.copy(), {LUNS[0]}) is not first
    assert nagios.check_luns(replace(await san.problems.copy(), name_of=str.upper), {LUNS[0]})[0][1].summary.startswith(LUNS[0].upper())


@pytest.mark.parametrize("seed", range(6))
async def test_a_guest_is_shown_as_in_the_report_on_all_guests(san: San, monkeypatch: pytest.MonkeyPatch, seed: int) -> None:
    random = Random(seed)
    groups = {(node, number): random.choice([*'abcdefg"', "unlisted"]) for node in NODES for number in range(len(LUNS))}

    def users_of(node, number):
        return groups[node, number], [{"type": "vm", "id": 100 + number // 2}] if NODES[number // 4] == node else []

    broken = {(random.choice(NODES), random.choice(LUNS)) for _ in range(6)}
    await report_users(san, monkeypatch, users_of, lambda node, wwid, port: port == A1 and (node, wwid) in broken)
    node = san.n1.shown()
    with patch("time.time", return_value=2e9):
        for text in map(str, range(100, 106)):
            assert GuestReport(node, text).details(text, None) == GuestReport(node).details(text, None)


async def test_a_question_about_one_guest_checks_only_its_volume_group(san: San, monkeypatch: pytest.MonkeyPatch) -> None:
    await report_users(san, monkeypatch, lambda _, number: (f"vg{number // 2}", [{"type": "vm", "id": 100 + number}]), ports(A0))
    with counted(migration, "_check_row") as check_row:
        GuestReport(san.n1.shown(), "100").details("100", "n1")
    assert [call.args[0].id for call in check_row.call_args_list] == LUNS[:2]


async def test_a_guest_that_is_found_by_name_has_the_luns_whose_lists_lack_the_name(san: San, monkeypatch: pytest.MonkeyPatch) -> None:
    guests = {0: [{"type": "vm", "id": 7, "name": "db"}], 1: [{"type": "vm", "id": 7}], 2: [{"type": "vm", "id": 8}]}
    await report_users(san, monkeypatch, lambda node, number: ("vg", guests.get(number, []) if node == "n1" else []), ports())
    [found] = running_guests(san.n1.view, NODES, lambda guest: guest.name == "db")
    assert (found.guest, found.luns) == (Guest("vm", 7, "db"), set(LUNS[:2]))


async def test_the_maps_of_a_node_describe_the_moment_of_the_request(san: San) -> None:
    node = san.n1.shown(host=SimpleNamespace(path_io=dict))
    before = list(map_entries(node, "n2"))
    entries = map_entries(node, "n2")
    await san.report(ports(A0))
    assert list(map_entries(node, "n2")) != before == list(entries)
