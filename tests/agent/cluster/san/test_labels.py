"""The labels of ports, and the feature level, roles and conflicts of all `san/` keys."""

import json
from pathlib import Path
from typing import Any

import pytest

from agent.cluster.san.labels import LABEL_PREFIX, PortLabel, label_changes, read_labels
from agent.edits.write_errors import ConflictOpen
from agent.edits.writer import ExpectedDigests
from agent.features.membership.feature_level import FeatureLevels
from scripts.golden.host.ports import LABEL
from store.errors import PathmeshError
from store.health.cells import NODE_FACTS, Cell
from store.replica.auth.members import Role
from store.replica.feature_level import LEVEL_KEY, SAN_LEVEL, level_value
from tests.support.waiting import until

PORT, OTHER = "fc:524a937000bb0211", "fc:524a937000bb0200"
KEY = LABEL_PREFIX + PORT


def test_the_golden_labels_are_read() -> None:
    stored = json.loads((Path(__file__).parents[3] / "data/golden/ports-1/labels.json").read_text())
    assert read_labels(stored) == {PORT: LABEL}


def test_invalid_stored_labels_are_ignored() -> None:
    stored = {KEY: {"name": "a\x1b[2J", "fabric": "blue", "later": "x"}, LABEL_PREFIX + OTHER: {"name": "x" * 65}, "san/x/y": {"name": "y"}}
    assert read_labels(stored) == {PORT: PortLabel(fabric="blue")}


def test_only_the_given_labels_change() -> None:
    current = {PORT: PortLabel("p1", "A", "blue"), OTHER: PortLabel(controller="B")}
    assert label_changes(current, [PORT, OTHER], {"controller": "B", "fabric": ""}) == {PORT: PortLabel("p1", "B")}
    assert label_changes(current, [OTHER], {"controller": ""})[OTHER].options() is None


@pytest.mark.parametrize(
    ("ports", "given", "message"),
    [
        ([OTHER], {"name": "p1"}, f"already used by {PORT}"),
        ([PORT, OTHER], {"name": "p2"}, "several ports"),
        *(([PORT], {"fabric": text}, "not a valid fabric label") for text in ("a,b", "-a", " a", "a\nb", "x" * 65)),
    ],
)
def test_a_bad_label_is_rejected(ports: list[str], given: dict[str, str], message: str) -> None:
    with pytest.raises(PathmeshError, match=message):
        label_changes({PORT: PortLabel("p1")}, ports, given)


@pytest.mark.anyio
async def test_san_keys_wait_until_all_nodes_support_them(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    n1, n2 = cluster["n1"], cluster["n2"]
    levels = FeatureLevels(n1.engine, n1.writer, n1.view)

    async def upgrade_peer(level: int) -> None:
        n2.runner.observe([Cell(NODE_FACTS, "node", "healthy", (), {"level": level})])
        await until("n2 has reported", lambda: n1.tick() or n2.tick() or levels.supported_levels()["n2"] == level)

    await upgrade_peer(SAN_LEVEL - 1)
    await levels.raise_to(SAN_LEVEL - 1)
    digest = n1.view.config.apply_digest
    assert not n1.view.port_facts("n2").array_ports
    for key in (KEY, "san/maintenance/x", "san/accepted/x"):
        with pytest.raises(PathmeshError, match="requires level 5"):
            await n1.writer.record({key: {"name": "p1"}}, dry_run=True)
        with pytest.raises(PathmeshError, match="requires level 5"):
            await n1.writer.change({key: {"name": "p1"}}, ExpectedDigests())
    with pytest.raises(PathmeshError, match="level 5 is not supported by n2"):
        await levels.raise_to(SAN_LEVEL)

    await upgrade_peer(SAN_LEVEL)
    _, effects = await levels.raise_to(SAN_LEVEL)
    await n1.writer.record({KEY: {"name": "p1"}})
    await cluster.converged()
    assert not any(effects.json().values()) and n2.view.config.port_labels == {PORT: PortLabel("p1")}
    assert n2.view.config.apply_digest == digest and not n2.view.config.problems, "no host is affected"


@pytest.mark.anyio
async def test_editors_write_labels_and_resolve_their_conflicts(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2", "n3", roles={"n2": Role.EDITOR, "n3": Role.OBSERVER})
    n1, n2, n3 = cluster.nodes.values()
    await n1.writer.record({LEVEL_KEY: level_value(SAN_LEVEL)})
    await cluster.converged()
    with pytest.raises(PathmeshError, match="observer"):
        await n3.writer.record({KEY: {"name": "p3"}})
    for peer in (n2, n3):
        cluster.network.cut(n1.key, peer.key)
    dots = [str(await node.writer.record({KEY: {"controller": node.name}})) for node in (n1, n2)]
    cluster.network.heal_all()
    await cluster.converged()
    assert n1.view.config.conflicts == (KEY,) and n1.view.config.port_labels == n2.view.config.port_labels
    with pytest.raises(ConflictOpen):
        await n1.writer.record({KEY: None})
    await n2.writer.resolve(KEY, dots, take=1, value=None, reason="")
    await cluster.converged()
    assert n3.view.config.port_labels == {PORT: PortLabel(controller="n1")} and not n3.view.config.conflicts
