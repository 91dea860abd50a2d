"""The facts about layers stay small and cheap, tolerate other versions, and let an admin accept exactly one layer."""

from pathlib import Path

import msgspec
import pytest

from agent.features.accept.plan import accept
from agent.features.audit.acceptances.covers import Acceptances, acceptance_value
from agent.features.audit.checks.core.results import run_check
from agent.features.audit.checks.layers import CHECKS
from agent.features.audit.facts.layers import LayerReader
from agent.features.audit.layers.folding import TOO_MANY, layer_facts
from agent.features.audit.layers.model import Layer, fails, not_checked, returns, unreadable
from agent.features.audit.report.cluster import run_audit
from agent.features.audit.report.document import report_json, status_of
from apply.cells.audit.facts import facts_cell, read_facts
from apply.cells.audit.layers import Kind, LayerFacts, LayerGroup, Verdict
from scripts.golden.host import audit_layers
from store.document import ACCEPTED_PREFIX
from store.health.cells import Cell
from store.limits import limit
from store.replica.feature_level import LEVEL_KEY, MAX_LEVEL, level_value
from tests.agent.features.audit.evidence import evidence_of
from tests.agent.features.audit.layers.layer_host import FSTAB_LINE
from tests.support.node_facts import node_facts_cell

[CHECK] = CHECKS
SOUND, DOUBT = returns("it returns"), not_checked("script", "a script may start it", "Check the script")


def outcome_of(stored=None, **nodes):
    evidence = evidence_of(**{node: [facts] for node, facts in nodes.items()})
    return run_check(CHECK, evidence, Acceptances(stored or {})), evidence


def large_host(verdict_of, **options):
    """Return 3,000 guests on 500 LUNs, each of which has a target with two sessions."""
    guests = []
    for lun in range(500):
        sessions = [Layer(Kind.SESSION, f"iqn.2001-05.com.example:{lun} at {portal}", SOUND) for portal in "ab"]
        mpath = Layer(Kind.MAP, f"{lun:033}", SOUND, sessions, lun=f"{lun:033}")
        for number in range(6 * lun, 6 * lun + 6):
            volume = Layer(Kind.VOLUME, f"vg{lun}/vm-{number}-disk-0", verdict_of(number), [mpath])
            guests.append(Layer(Kind.GUEST, f"VM {number}", SOUND, [volume]))
    return layer_facts(guests, **options)


def test_equal_layers_are_folded_but_a_fault_keeps_its_name():
    facts = large_host(lambda number: fails("inactive", "it is inactive", "Activate it") if number == 2999 else SOUND)
    assert len(msgspec.msgpack.encode(facts)) < 2000 and not facts.unknown
    outcome, evidence = outcome_of(n1=facts, n2=facts)
    [warning] = outcome.warnings
    assert "vg499/vm-2999-disk-0" in warning.warning.evidence
    stacks = report_json([outcome], evidence, cluster="c", refreshed=True)["layers"]
    assert [(stack["result"], stack["count"], stack["nodes"]) for stack in stacks] == [
        ("does-not-return", 2, ["n1", "n2"]),
        ("returns", 2 * 2999, ["n1", "n2"]),
    ]


def test_faults_that_do_not_fit_are_not_checked_and_cannot_be_accepted():
    facts = large_host(lambda number: DOUBT)
    assert len(msgspec.msgpack.encode(facts)) < limit("cell_bytes")
    outcome, _ = outcome_of(n1=facts)
    assert TOO_MANY in outcome.not_checked and len(outcome.doubts) == len(outcome.not_checked) - 1
    assert not large_host(lambda number: DOUBT, is_local=True).unknown


@pytest.mark.parametrize(
    "facts",
    [
        LayerFacts([LayerGroup("later-kind", ["a"])], [Verdict("later-result", "why", code="later-code")]),
        LayerFacts([LayerGroup("mount", ["a"], verdict=1, below=[0, 7, -1])], [SOUND]),
        LayerFacts([LayerGroup("mount")], [SOUND]),
    ],
)
def test_a_layer_that_this_version_cannot_read_is_not_checked(facts):
    outcome, evidence = outcome_of(n1=facts)
    assert status_of(outcome) == "not-checked" and not any("internal" in reason for reason in outcome.not_checked)
    assert [stack["result"] for stack in report_json([outcome], evidence, cluster="c", refreshed=True)["layers"]] == ["not-checked"]


def test_an_acceptance_covers_one_layer_on_one_node_while_it_is_not_checked():
    def host(verdict, *names):
        return layer_facts([Layer(Kind.UNKNOWN, name, verdict) for name in names])

    outcome, _ = outcome_of(n1=host(DOUBT, "a"), n2=host(DOUBT, "a"))
    first, second = outcome.doubts
    assert first.id != second.id
    stored = {ACCEPTED_PREFIX + first.id: acceptance_value(CHECK.code, first.warning, first.places, "my script")}

    def status(**nodes):
        outcome, evidence = outcome_of(stored, **nodes)
        blocking = report_json([outcome], evidence, cluster="c", refreshed=True, strict_node="n1")["strict"]["not_checked"]
        return status_of(outcome), bool(blocking)

    assert status(n1=host(DOUBT, "a")) == ("accepted", False)
    assert status(n1=host(DOUBT, "a"), n2=host(DOUBT, "a")) == ("not-checked", False)
    assert status(n1=host(DOUBT, "a", "b")) == ("not-checked", True)
    assert status(n1=host(unreadable("permission denied"), "a")) == ("not-checked", True)
    assert status(n1=host(fails("disabled", "it is disabled", "Enable it"), "a")) == ("warning", False)


@pytest.mark.anyio
async def test_accept_takes_the_id_of_a_layer_that_is_not_checked(memory_cluster):
    node = memory_cluster("n1")["n1"]
    await node.writer.record({LEVEL_KEY: level_value(MAX_LEVEL)})
    facts = layer_facts([Layer(Kind.UNKNOWN, "cache", DOUBT)])
    node.runner.observe([facts_cell(facts.SUBJECT, facts), node_facts_cell(daemon="running")])

    async def report():
        audit = await run_audit(node.view, await node.shown().problems.copy())
        outcome = next(outcome for outcome in audit.outcomes if outcome.check is CHECK)
        return report_json([outcome], audit.evidence, cluster="c", refreshed=True, strict_node="n1")

    [gap] = (await report())["checks"][0]["not_checked"]
    assert gap["cure"] == DOUBT.cure
    await accept(node.shown().problems, node.writer, [gap["accept"][0]["id"]], reason="x", expires_seconds=None, shown=None, dry_run=False)
    accepted = await report()
    assert accepted["strict"]["not_checked"] == [] and accepted["layers"][0]["layers"][0]["accepted"]


@pytest.mark.anyio
async def test_an_idle_host_starts_no_program_and_a_change_repeats_one_question(host, tmp_path, monkeypatch):
    host.add_group()
    host.use("dm-2", FSTAB_LINE.replace("mapper/data", "vg/lv"))
    host.change({"etc/pve/storage.cfg": ""})
    monkeypatch.setenv("RUNTIME_DIRECTORY", str(tmp_path))
    reader = LayerReader(host.audit_host())

    async def programs(*, requested=False):
        host.started.clear()
        await reader.read(requested)
        return set(host.started)

    assert await programs() == {"env", "grep", "cat", "lvm", "partx"}
    assert await programs() == set()
    host.change({"etc/fstab": FSTAB_LINE.replace("mapper/data", "mapper/vg-lv")})
    assert await programs() == {"env"}
    assert await programs(requested=True) == {"env", "grep", "cat", "lvm", "partx"}
    host.session(3, "sdd")
    assert "grep" in await programs()
    assert [entry.name for entry in tmp_path.iterdir()] == ["host"]


@pytest.mark.anyio
async def test_a_generator_without_an_answer_cannot_be_accepted(host):
    host.install({"etc/systemd/system-generators/systemd-fstab-generator": "#!/bin/sh\nkill -9 $$"})
    assert await host.faults() == "mount?"
    outcomes, _ = await host.outcomes()
    assert not any(outcome.acceptable for outcome in outcomes)


@pytest.mark.parametrize("facts", audit_layers.FACTS, ids=lambda facts: facts.SUBJECT)
def test_the_released_format_is_read(facts):
    file = Path(__file__).parents[4] / "data/golden/audit_layers-1" / f"{facts.SUBJECT}.cell"
    cell = msgspec.msgpack.decode(file.read_bytes(), type=Cell)
    assert msgspec.json.encode(read_facts(cell, type(facts))) == msgspec.json.encode((facts, ""))
