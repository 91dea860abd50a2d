"""A cure that a node reports has commands only if the node also reports its role."""

from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from agent.features.audit.layers.model import combined, fails, not_checked, unreadable
from apply.cells.audit.facts import read_facts
from scripts.golden.host.audit import ROLE_FACTS
from store.health.cells import Cell
from tests.agent.features.audit.reports import BY_CODE, host, report_of

GOLDEN = Path(__file__).parents[3] / "data/golden/audit_roles-1"
FILES, LAYERS = ROLE_FACTS


def with_role(role):
    return replace(FILES, errors=[replace(FILES.errors[0], role=role)]), replace(LAYERS, verdicts=[replace(LAYERS.verdicts[0], role=role)])


def warnings(**nodes):
    report = report_of(BY_CODE["local-file-broken"], BY_CODE["layer-not-persistent"], **nodes)
    return [warning for check in report["checks"] for warning in check["warnings"]]


@pytest.mark.parametrize(("role", "shown"), [("first", "first"), ("loses-data", "loses-data"), ("", "quoted"), ("later", "quoted")])
def test_a_cure_has_the_reported_role(role, shown):
    steps = [step for warning in warnings(n1=host(*with_role(role))) for step in warning["steps"]]
    assert [(step["role"], bool(step["commands"])) for step in steps] == [(shown, shown != "quoted")] * 2


def test_every_verdict_with_a_cure_has_a_role():
    verdicts = [fails("a", "x", "Do"), not_checked("b", "y", "Look"), unreadable("z")]
    assert {verdict.role for verdict in (*verdicts, combined(verdicts))} == {"first"}


@pytest.mark.parametrize("facts", ROLE_FACTS, ids=lambda facts: facts.SUBJECT)
def test_the_golden_cells_are_read(facts):
    cell = msgspec.msgpack.decode((GOLDEN / f"{facts.SUBJECT}.cell").read_bytes(), type=Cell)
    assert msgspec.json.encode(read_facts(cell, type(facts))) == msgspec.json.encode((facts, ""))
