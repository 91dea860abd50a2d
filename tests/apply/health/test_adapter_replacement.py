"""Detection of the paths that were lost with a replaced adapter, and of the new paths that replace them."""

import pytest

from apply.cells.multipath_map import ListedPath, MapDetail
from apply.health.adapter_replacement import Replacement, block_if_hiding_problems, find_replacements
from apply.health.baseline import Acceptance, Baseline, apply_acceptance, learn_paths


def paths(words: str) -> list[str]:
    """`a1` is the path from port a to target 1."""
    return [f"fc:0x{word[0]}>0x{word[1]}" for word in words.split()]


def learned(*steps: str) -> Baseline:
    baseline = Baseline()
    for step in steps:
        baseline = learn_paths(baseline, paths(step), 0, 0)
    return baseline


def found(baseline: Baseline, now: str, *ports: str) -> Replacement | None:
    return find_replacements({"w": MapDetail(path_list=[ListedPath(name, "active") for name in paths(now)])}, {"w": baseline}, ports).get(
        "w"
    )


@pytest.mark.parametrize("since", [(), ("b1 c1 c2",), ("b1 c1", "b1 c1 c2")])
def test_new_paths_count_whether_learned_or_not_and_other_losses_stay(since: tuple[str, ...]) -> None:
    assert found(learned("a1 a2 b1 b2", *since), "b1 c1 c2") == Replacement(paths("a1 a2"), paths("c1 c2"), paths("b1 b2 c1 c2"), "")


@pytest.mark.parametrize("meanwhile", ["b1", "b1 c1"])
def test_temporarily_accepted_losses_are_found(meanwhile: str) -> None:
    baseline = apply_acceptance(learned("a1 b1"), Acceptance("x", tuple(paths(meanwhile)), expires=9), 0)
    assert found(learn_paths(baseline, paths("b1 c1"), 0, 0), "b1 c1") == Replacement(paths("a1"), paths("c1"), paths("b1 c1"), "")


@pytest.mark.parametrize("steps", ["a1 b1, b1", "a1 b1, b1 b2", "a1 a2 b1, b1 c1", "a1, b1, a1 b1, b1", "a1 b1, b1 c1, b1"])
def test_a_lun_without_replacement_paths_is_skipped(steps: str) -> None:
    each = found(learned(*steps.split(",")), steps.rpartition(",")[2])
    assert each is not None and each.obstacle


@pytest.mark.parametrize(
    ("path", "port"),
    [
        ("fc:0x0a>0x1", "0xA"),
        ("nvme:fc:nn-0x2:pn-0xa>nn-0x3:pn-0x4", "0xa"),
        ("iscsi:fd00:0000:0000:0000:0000:0000:0000:0001>[fd00::2]:3260,1,iqn.x", "fd00::1"),
    ],
)
def test_a_port_without_a_link_is_still_there(path: str, port: str) -> None:
    assert found(Baseline((path,)), "c1", port) is None and found(Baseline((path,)), "c1") is not None


def test_fewer_paths_than_the_others_have_are_not_accepted_with_an_adapter():
    found = Replacement(["old-a", "old-b"], ["a", "b"], ["a", "b"], "")
    assert "fewer-than-peers" in block_if_hiding_problems(found, (), [4, 4]).obstacle
    assert block_if_hiding_problems(found, (), [2, 2, 4]) == block_if_hiding_problems(found, (), []) == found
