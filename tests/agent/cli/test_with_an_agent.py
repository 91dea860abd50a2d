"""Commands that need a real agent: repeated writes, and rendering the files of another node."""

import json
from collections.abc import Iterator
from typing import Any

import pytest

from agent.base.statedir.bootstrap import init_cluster
from apply.cells.node_facts import NodeFacts
from scripts.cluster.nodes import wait_for
from store.replica.feature_level import MAX_LEVEL
from tests.support.nodes import LiveNode, make_settings, plant

A, B = "3624a9370e92ace0b12e941bf000cb4d5", "3624a9370e92ace0b12e941bf000cb4d6"


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
    settings = make_settings(tmp_path_factory.mktemp("whole"))
    init_cluster(settings, "n1", "san")
    sections = ({f"wwid/{A}": {"alias": "pool", "comment": "x"}}, {"storage/san": {"type": "multipath"}}, {"defaults": {"verbosity": "3"}})
    plant(settings, dict(zip(("n2", "n3", "n4"), sections, strict=True)))
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("agent.api.startup_gate.MAX_CATCH_UP_SECONDS", 0)
        with LiveNode(settings, luns=(A, B)) as running:
            wait_for("the map", lambda: running.get(f"/v1/luns/{A}")["nodes"]["n1"].get("paths", {}).get("usable"), 20)
            yield running


@pytest.fixture
def pathmesh(run: Any, node: Any) -> Any:
    return lambda line: run("--socket", str(node.settings.api.socket), *line.split())


@pytest.mark.parametrize(
    "line",
    [
        "lun accept pool --node n1",
        f"lun add 0x{B[1:]} --alias other no_path_retry=FAIL",
        "lun set pool no-path-retry=5",
        "lun unset pool comment",
        "defaults unset verbosity",
        "storage add LVM vms vgname=vms base=san:pool nodes=n2,n1",
        "storage set san --delete nodes",
        "storage allow 127.0.0.9",
        "node maintenance n2 on --reason HBA",
        "node retire n3",
        "node evict n4",
        f"cluster level --raise {MAX_LEVEL}",
    ],
)
def test_the_same_write_again_changes_nothing(pathmesh: Any, node: Any, line: str) -> None:
    first = pathmesh(line)
    assert first.exit_code == 0, first.stderr
    edits = node.get("/v1/status")["config"]["edits"]
    again = pathmesh(line)
    assert again.exit_code == 0 and "nothing to change" in again.stderr, again.stderr
    answer = json.loads(pathmesh(f"{line} --json").stdout)
    assert (answer["edit"], answer["dry_run"]) == (None, False)
    assert node.get("/v1/status")["config"]["edits"] == edits


@pytest.mark.parametrize(
    "line",
    [f"lun add {A}", f"lun add {A} --alias x", f"lun add {A} nonsense=1", "storage add fc san", "lun unset pool alais", "lun rm polo"],
)
def test_a_different_value_or_a_typo_is_refused(pathmesh: Any, line: str) -> None:
    result = pathmesh(line)
    assert result.exit_code == 1 and "bug in the agent" not in result.stderr


def test_the_files_of_another_node_are_rendered_for_its_tools_version(pathmesh: Any, node: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    assert pathmesh("defaults set recheck-wwid=yes").exit_code == 0
    newest = pathmesh("render --node n2")
    assert "recheck_wwid" in newest.stdout and "the newest multipath-tools" in newest.stderr
    monkeypatch.setattr(node.node.view, "node_facts", lambda name: NodeFacts(tools_version="0.7.9" if name == "n2" else "0.9.4"))
    old = pathmesh("render --node n2")
    assert A in old.stdout and "recheck_wwid" not in old.stdout and "0.7.9 does not support recheck-wwid" in old.stderr
    diff = pathmesh("render --node n2 --diff")
    assert diff.exit_code == 1 and "Run `pathmesh render --diff` on n2" in diff.stderr


def test_a_write_names_its_action_and_the_alias_of_its_lun(pathmesh: Any, node: Any) -> None:
    wwid = A[:-2] + "e0"
    for line, summary in (
        (f"lun add {wwid} --alias mail", "added LUN mail"),
        ("lun set mail alias=post", "changed LUN post"),
        ("lun unset post alias", f"changed wwid/{wwid}"),
        (f"lun set {wwid} alias=mail", "changed LUN mail"),
        ("lun rm mail", "removed LUN mail"),
        ("storage add fc spare", "added storage/spare"),
        ("storage rm spare", "removed storage/spare"),
    ):
        assert f"{summary} (change " in pathmesh(line).stderr


def test_hints_name_a_lun_by_its_alias(node: Any) -> None:
    config = node.node.view.config
    assert (config.command_name(A), config.command_name("36001")) == ("pool", "36001")
    concurrent = config.with_sections({f"wwid/{B}": ({"alias": "pool"}, config.order[f"wwid/{A}"])})
    assert (concurrent.command_name(A), concurrent.command_name(B)) == (A, B), "commands reject an alias that two LUNs have"


@pytest.mark.parametrize("digits", [12, 64])
def test_the_overrides_have_their_own_version(pathmesh: Any, node: Any, digits: int) -> None:
    config, overrides = (node.get(path)["digest"] for path in ("/v1/config", "/v1/overrides"))
    refused = pathmesh(f"overrides clear --digest {config[:digits]}")
    assert refused.exit_code == 4 and "`pathmesh overrides show -o json`" in refused.stderr
    assert f"{config[:12]} is the configuration version, but the overrides have their own version (now {overrides[:12]})" in refused.stderr
    assert "the overrides changed in the meantime" in pathmesh(f"overrides clear --digest {'0' * digits}").stderr
    assert pathmesh(f"overrides clear --digest {overrides[:digits]}").exit_code == 0
    assert "if the overrides version is still D" in " ".join(pathmesh("overrides set --help").stdout.split())
    assert "not an overrides version" in pathmesh("overrides clear --digest x").stderr


def test_several_luns_are_added_in_one_change_or_not_at_all(pathmesh: Any, node: Any) -> None:
    one, two = A[:-2] + "f1", A[:-2] + "f2"
    edits = node.get("/v1/status")["config"]["edits"]
    for rest, status, reason in (
        (f"{two} --alias x", 2, "an alias can name only one LUN"),
        ("mail", 2, "'mail' is not in the form OPTION=VALUE, and is not a WWID"),
        ("a-long-name-of-a-volume", 2, "is not a WWID"),
        (f"naa.{two[1:-1]}", 1, "must have 32 digits"),
        (f"{A} comment=other", 1, "already configured with different options"),
    ):
        result = pathmesh(f"lun add {one} {rest}")
        assert result.exit_code == status and reason in result.stderr, result.stderr
    line = f"lun add {one} no-path-retry=7 naa.{two[1:].upper()} 0x{one[1:]}"
    assert pathmesh(line).exit_code == 0 and "nothing to change" in pathmesh(line).stderr
    assert node.get("/v1/status")["config"]["edits"] == edits + 1
    assert [node.get(f"/v1/config/wwids/{wwid}")["options"] for wwid in (one, two)] == [{"no-path-retry": "7"}] * 2
