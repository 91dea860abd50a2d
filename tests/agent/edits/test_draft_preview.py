"""Previews of the files that a draft would produce: one per multipath-tools release, and none for unchanged files."""

from types import SimpleNamespace
from typing import Any

import pytest

from agent.edits.draft_preview import prepare_preview
from apply.cells.node_facts import NodeFacts
from apply.config.model import build_model

A = "3624a9370e92ace0b12e941bf000cb4d5"
B = "360014050000000100004000800000000"
NOW = {"defaults": {"polling-interval": "5"}, f"wwid/{A}": {"alias": "a"}}


def fake_view(document: Any, **versions: object) -> Any:
    """Return a fake cluster view with this configuration and with members that run these multipath-tools releases."""
    config = SimpleNamespace(members=frozenset(versions), order={}, model=build_model(document, {}))
    return SimpleNamespace(config=config, model_cache=build_model, node_facts=lambda name: NodeFacts(tools_version=versions[name]))


def test_nodes_with_the_same_release_have_one_preview() -> None:
    after = NOW | {"defaults": {"polling-interval": "5", "max-retries": "3"}}
    found = prepare_preview(fake_view(NOW, n3="0.9.4", n1="0.10.0", n2="0.9.4", n4=None), after)()
    assert [(group["nodes"], group["tools_version"]) for group in found["nodes"]] == [
        (["n1"], "0.10.0"),
        (["n2", "n3"], "0.9.4"),
        (["n4"], None),
    ]
    new, old, newest = found["nodes"]
    assert '+\tmax_retries "3"\n' in new["diff"] and '+\tmax_retries "3"\n' in newest["diff"] and new["skipped"] == []
    assert old["diff"] == "" and [problem["option"] for problem in old["skipped"]] == ["max-retries"]


def test_an_unchanged_draft_has_no_diff() -> None:
    found = prepare_preview(fake_view(NOW, n1="0.9.4"), NOW)()
    assert found["nodes"][0]["diff"] == "" and found["allow_list"] == {"append": [], "disable": []}


@pytest.mark.parametrize(
    ("after", "append", "disable"),
    [
        (NOW | {f"wwid/{B}": {}}, [B], []),
        ({f"wwid/{B}": {}}, [B], [A]),
        (NOW | {f"wwid/{A}": {"disable": "1"}}, [], [A]),
        ({}, [], [A]),
    ],
)
def test_allow_list_changes_are_previewed(after: Any, append: list[str], disable: list[str]) -> None:
    assert prepare_preview(fake_view(NOW, n1="0.9.4"), after)()["allow_list"] == {"append": append, "disable": disable}


def test_added_and_removed_files_are_shown_in_full() -> None:
    gone = prepare_preview(fake_view(NOW, n1="0.9.4"), {})()["nodes"][0]["diff"]
    assert gone.startswith("--- /etc/multipath/conf.d/90-pathmesh.conf\n+++ /dev/null\n")
    come = prepare_preview(fake_view({}, n1="0.9.4"), NOW | {"overrides": {"text": "# x\n"}})()["nodes"][0]["diff"]
    assert "+++ /etc/multipath/conf.d/90-pathmesh.conf\n" in come and "+++ /etc/multipath/conf.d/95-pathmesh-overrides.conf\n" in come
