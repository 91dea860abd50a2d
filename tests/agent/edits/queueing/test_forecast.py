"""The notes of a write about the maps that will keep their queueing."""

import msgspec
import pytest

from agent.edits.trial_writes import TrialRequest
from agent.edits.writer import ExpectedDigests
from agent.features.membership.feature_level import level_changes
from apply.cells.apply_outcome import ApplyOutcome, ApplyState, apply_cell
from apply.cells.audit.facts import facts_cell
from apply.cells.audit.failover import ArraySettings, FailoverFacts, FailoverGroup, Setting
from apply.cells.kept_queueing import KeptQueueing
from apply.cells.local_values import LocalValue
from apply.cells.multipath_map import no_paths
from store.codes.advice import Role
from store.document import DEFAULTS, OVERRIDES
from store.health.cells import MULTIPATH_MAP, NODE_FACTS, Cell
from store.replica.feature_level import DEFAULTS_PER_LUN_LEVEL, LEVEL_KEY, MAX_LEVEL, level_value
from store.series import SERIES
from tests.support.waiting import until

pytestmark = pytest.mark.anyio

A, B = (f"3600140500000001000040008000000{n:02}" for n in range(2))
DB, OTHER = f"wwid/{A}", f"wwid/{B}"
WORKING = {"paths": {**no_paths(), "usable": 1, "active": 1}}
BLOCKED = {**WORKING, "path_list": [{"id": "fc:1>a", "class": "active", "dev_state": "blocked"}]}


def retry(value, key=DB):
    return {key: {"no-path-retry": str(value)}}


def device(line, vendor="LAB"):
    return {OVERRIDES: {"text": f'devices {{\n device {{\n vendor "{vendor}"\n product "SAN"\n {line}\n }}\n}}\n'}}


def interval(seconds):
    return {DEFAULTS: {"polling-interval": str(seconds)}}


def map_cell(wwid=A, name="db", **detail):
    """Return a map that is in use, has no path and queues."""
    usual = {"alias": name, "vendor": "LAB", "product": "SAN", "queueing": "retry", "used_by": ["mount:/srv"]}
    return Cell(MULTIPATH_MAP, wwid, "failed", (), usual | detail)


def facts(**detail):
    return Cell(NODE_FACTS, "node", "healthy", (), {"series": SERIES, **detail})


def outcome(**fields):
    return apply_cell(ApplyOutcome(ApplyState.IN_SYNC, "", "", **fields), 1.0)


def keeping(cause, retries="60"):
    return outcome(kept_queueing={A: KeptQueueing(A, "db", cause, retries)})


def audited(value, origin):
    array = ArraySettings(settings=[Setting("no_path_retry", value, origin), Setting("failback", "manual", origin)])
    return facts_cell(FailoverFacts.SUBJECT, FailoverFacts([FailoverGroup(array=array, luns=[A])]))


async def report(cluster, *cells):
    """Let all nodes report these cells, and wait until n1 has them."""
    for node in cluster.nodes.values():
        node.runner.observe(list({cell.key: cell for cell in (facts(), *cells)}.values()))

    def has_arrived():
        for node in cluster.nodes.values():
            node.tick()
        view = cluster["n1"].view
        return len(view.fresh_nodes()) == len(cluster.nodes) and all(view.maps(name).cells for name in cluster.nodes)

    await until("the reports have arrived", has_arrived)


async def prepared(memory_cluster, document, *cells, nodes=("n1",), level=MAX_LEVEL):
    cluster = memory_cluster(*nodes)
    if level:
        await cluster["n1"].writer.record({LEVEL_KEY: level_value(level)})
    await write(cluster, {OTHER: {}, **document})
    await cluster.converged()
    await report(cluster, *cells)
    return cluster


async def write(cluster, changes, **options):
    return notes_in((await cluster["n1"].writer.change(changes, ExpectedDigests(), **options)).warnings)


def notes_in(warnings):
    return [note for note in warnings if note.code == "queueing-kept"]


def assert_keeps(notes, cause, retries="", flush=""):
    assert [note.message for note in notes] == ["on n1: " + KeptQueueing(A, "db", cause, retries, flush).to_finding().message]


@pytest.mark.parametrize(
    ("before", "change", "cells", "retries"),
    [
        (retry(60), retry("fail"), [], "60"),
        (retry(60), retry(59), [map_cell(**BLOCKED)], "60"),
        (retry(60), {DB: {}}, [], "60"),
        (retry(60), {DB: None}, [], "60"),
        (retry(60), {DB: {"no-path-retry": "60", "disable": "1"}}, [], "60"),
        (retry(60), interval(1), [], "300"),
        ({**retry(60), **interval(2)}, {DEFAULTS: None}, [], "24"),
        (retry(60), interval(5), [outcome(local_values=(LocalValue("/etc/multipath.conf", "polling_interval", "10"),))], "120"),
        ({DB: {}, **retry(60, DEFAULTS)}, retry(5, DEFAULTS), [], "60"),
        ({DB: {}, **retry(60, DEFAULTS)}, device("no_path_retry 5"), [], "60"),
        ({}, device("no_path_retry 500"), [map_cell(queueing="on")], "queue"),
        ({}, device("no_path_retry fail"), [], ""),
        ({}, interval(1), [], ""),
        ({}, device("no_path_retry 5"), [audited("18", "built in")], "18"),
        ({}, device("no_path_retry 5"), [audited("18", "/etc/multipath.conf, line 2")], "18"),
        (device("no_path_retry 18"), {OVERRIDES: None}, [audited("18", "95-pathmesh-overrides.conf, line 5")], "18"),
        (retry(5), retry(4), [map_cell(**WORKING), keeping("outage")], "60"),
    ],
)
async def test_a_shorter_time_is_noted_for_a_map_in_an_outage(memory_cluster, before, change, cells, retries):
    cluster = await prepared(memory_cluster, before, map_cell(), *cells)
    assert_keeps(await write(cluster, change, dry_run=True), "outage", retries)
    [note] = await write(cluster, change)
    assert note.severity == "warning"
    [step] = [step for step in note.all_steps().steps if step.role is Role.LOSES_DATA]
    assert "`multipathd disablequeueing map db`" in step.text and "n1" in step.text


@pytest.mark.parametrize(
    ("before", "change", "cells"),
    [
        (retry(60), {DB: {"no-path-retry": "60", "comment": "books"}}, []),
        (retry(60), retry("fail", OTHER), []),
        (retry(60), retry("fail", DEFAULTS), []),
        (retry(60), retry(61), []),
        ({}, device("no_path_retry 5"), [outcome(local_values=(LocalValue("/etc/multipath.conf", "no_path_retry", "60", (B,)),))]),
        ({**retry(60), **interval(2)}, {**retry("queue"), DEFAULTS: None}, []),
        ({}, retry("fail", DEFAULTS), []),
        ({}, device("no_path_retry fail", "OTHER"), []),
        ({}, device("no_path_retry fail"), [audited("18", "/etc/multipath.conf, multipaths")]),
        ({}, {OVERRIDES: {"text": "defaults {\n no_path_retry fail\n}\n"}}, [audited("18", "built in")]),
        (retry(60), retry(5), [map_cell(**WORKING)]),
        (retry(60), retry(5), [map_cell(used_by=[])]),
        (retry(60), retry(5), [map_cell(queueing="off")]),
        (retry(60), retry(5), [facts(mode="monitor")]),
        (retry(60), retry(5), [facts(series="0.2")]),
        (retry(60), retry(5), [facts(series="")]),
        (retry(5), retry(4), [map_cell(**WORKING), keeping("conflict")]),
        (retry(5), retry(4, DEFAULTS), [keeping("outage")]),
    ],
)
async def test_nothing_is_noted_unless_a_map_will_keep_a_value(memory_cluster, before, change, cells):
    assert await write(await prepared(memory_cluster, before, map_cell(), *cells), change) == []


async def test_flushing_is_noted(memory_cluster):
    cluster = await prepared(memory_cluster, retry(60), map_cell())
    assert_keeps(await write(cluster, {DEFAULTS: {"flush-on-last-del": "yes"}}), "outage", flush="no")


@pytest.mark.parametrize(
    ("seconds", "before", "change", "kept"),
    [
        (-1, {}, device("no_path_retry 500"), ("queue", "")),
        (300, {}, device("no_path_retry 59"), ("60", "")),
        (300, {}, interval(1), ("300", "")),
        (300, {DB: {}}, retry("fail", DEFAULTS), ("60", "")),
        (300, {}, device("flush_on_last_del yes"), ("", "no")),
        (300, device("no_path_retry 500"), device("no_path_retry 60"), None),
        (300, {**device("no_path_retry 500"), **interval(2)}, {OVERRIDES: None, DEFAULTS: None}, None),
        (300, {DB: {}}, retry("fail"), None),
        (300, {DB: {}}, {DB: {"flush-on-last-del": "yes"}}, None),
        (300, device("no_path_retry fail"), retry(5, OTHER), None),
        (0, {}, device("no_path_retry fail"), None),
    ],
)
async def test_a_root_disk_keeps_what_the_hosts_own_files_give_it(memory_cluster, seconds, before, change, kept):
    notes = await write(await prepared(memory_cluster, before, map_cell(**WORKING), outcome(root_queueing={A: seconds})), change)
    if kept is None:
        assert notes == []
    else:
        assert_keeps(notes, "root", *kept)


@pytest.mark.parametrize(("seconds", "cause", "retries"), [(300, "root", "60"), (100, "outage", "60")])
async def test_a_root_disk_in_an_outage_keeps_the_longer_time(memory_cluster, seconds, cause, retries):
    cluster = await prepared(memory_cluster, device("no_path_retry 60"), map_cell(), outcome(root_queueing={A: seconds}))
    assert_keeps(await write(cluster, device("no_path_retry 5")), cause, retries)


async def test_nodes_share_a_note_and_many_maps_get_few(memory_cluster):
    maps = [map_cell(f"36001405000000020000400080000{n:04}", f"vm-{n:03}", queueing="on") for n in range(200)]
    notes = await write(await prepared(memory_cluster, {}, *maps, nodes=("n1", "n2")), device("no_path_retry 5"))
    assert [note.nodes for note in notes] == [("n1", "n2")] * 4
    assert "vm-003, vm-004" in notes[-1].message and len(msgspec.json.encode([note.problem_json() for note in notes])) < 6000


async def test_the_outage_of_an_unreachable_node_is_unknown(memory_cluster, monkeypatch):
    cluster = await prepared(memory_cluster, retry(60), map_cell(), nodes=("n1", "n2"))
    monkeypatch.setattr(cluster["n1"].view, "fresh_nodes", lambda: ["n1"])
    assert [note.nodes for note in await write(cluster, retry(5))] == [("n1",)]


@pytest.mark.parametrize(
    ("tried", "abort", "at_start", "at_end"), [(5, False, ["n2"], ["n1"]), (5, True, ["n2"], []), (99, True, [], ["n2"])]
)
async def test_a_trial_concerns_the_nodes_whose_configuration_changes(memory_cluster, tried, abort, at_start, at_end):
    cluster = await prepared(memory_cluster, retry(60), map_cell(), nodes=("n1", "n2"))
    started = await write(cluster, retry(tried), trial=TrialRequest(["n2"], 60))
    assert [node for note in started for node in note.nodes] == at_start
    assert [note.nodes for note in await write(cluster, interval(1), dry_run=True)] == [("n2",)]
    ended = await cluster["n1"].writer.end_trial(None, abort=abort)
    assert [node for note in notes_in(ended.warnings) for node in note.nodes] == at_end


async def test_a_raised_level_takes_the_defaults_from_an_unmanaged_map(memory_cluster):
    node = (await prepared(memory_cluster, retry(60, DEFAULTS), map_cell(), level=0))["n1"]
    changes = level_changes(DEFAULTS_PER_LUN_LEVEL, node.engine.replica.registers, node.view, node.writer.hosts)
    assert_keeps(notes_in(changes.remarks), "outage", "60")


@pytest.mark.parametrize("change", [{DB: {"no-path-retry": "60", "comment": "books"}}, {DB: None, "task/1": {"operation": "retire"}}])
async def test_an_ordinary_write_and_a_retirement_examine_no_node(memory_cluster, monkeypatch, change):
    cluster = await prepared(memory_cluster, retry(60), map_cell())
    monkeypatch.delattr("agent.edits.queueing.forecast.queueing_notes_for")
    assert await write(cluster, change, dry_run=True) == []
