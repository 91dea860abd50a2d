"""The simulator: all invariants over many seeds, and identical traces for one seed in any process."""

import os
import subprocess
import sys
from collections import Counter
from pathlib import Path

import pytest

from scripts.cluster.patience import patient
from scripts.simulation.checks.sometimes import COVERAGE_EVENTS, COVERED_ELSEWHERE, uncovered_events
from scripts.simulation.cli import run_all
from scripts.simulation.run import RunPlan, RunResult
from store.limits import limit

ROOT = Path(__file__).parents[2]

ALWAYS = (
    "bulk transfer completed", "bulk transfer put off", "bulk transfer resumed", "called offline", "clone alarm", "clone not listened to",
    "collection", "commit failed", "conflict", "conflict resolved", "crash amid effects", "damaged message", "database restored",
    "database wiped", "divergence found", "epoch moved", "garbage sent", "guest", "health gap", "hello refused", "hold-back overflow",
    "joined", "left", "level raised", "machine cloned", "member flapping", "memory damaged", "message before hello",
    "message of a former session", "message of a stranger", "message of unknown class", "news from behind the floor", "one-way partition",
    "restoration found out", "retired", "send refused", "session actor used", "state refolded", "storage failed", "suspect refuted",
    "suspicion withheld", "tombstone collected", "torn commit kept", "torn commit lost", "truncated delta", "value kept",
    "version mismatch", "whole machine restored", "write refused", "commit failed after the push", "crash after the push",
    "early edit declined",
)  # fmt: skip
"""Each of these occurs in at least one seed of twenty. A change that makes one of them rare weakens the simulation."""


@pytest.fixture(scope="module")
def five_nodes() -> list[RunResult]:
    """Run two hundred seeds with all faults enabled."""
    return list(run_all([RunPlan(seed, churn=seed % 5 == 0, thorough=seed % 4 == 0) for seed in range(1, 201)]))


@pytest.fixture(scope="module")
def two_hundred_nodes() -> list[RunResult]:
    """Run three seeds of a cluster that is too large for a full mesh."""
    return list(run_all([RunPlan(seed, nodes=200, steps=15, seconds=8, churn=seed == 2) for seed in (1, 2, 3)]))


def assert_no_violations(outcomes: list[RunResult]) -> list[RunResult]:
    broken = [f"seed {outcome.seed}: {outcome.violation}" for outcome in outcomes if outcome.violation]
    assert not broken, "\n".join(broken)
    return outcomes


@pytest.mark.slow
def test_a_few_seeds_under_every_fault() -> None:
    assert_no_violations(list(run_all([RunPlan(seed, churn=seed % 5 == 0, thorough=seed % 4 == 0) for seed in range(1, 41)], 1)))


RARE_RUNS = {
    "a late edit creates a key that the others have created, deleted and compacted": RunPlan(1931, thorough=True),
    "a late edit follows the compacted deletion of a key that never existed": RunPlan(4981, thorough=True),
    "a node and its clone accept opposite evictions": RunPlan(3916, thorough=True),
    "a damaged node waits for a member that only it knows": RunPlan(2477, thorough=True),
    "a write arrives while the log is replaced": RunPlan(3011, thorough=True),
    "a late edit replaces a deletion that its original had seen": RunPlan(3547, thorough=True),
    "the proof of a retirement is damaged": RunPlan(1363, thorough=True),
    "five nodes queue for a slow snapshot": RunPlan(1347, churn=True, thorough=True),
    "only empty databases remain": RunPlan(1359, churn=True, thorough=True),
    "the only peer of a damaged node has lost its database": RunPlan(1926, churn=True, thorough=True),
    "two concurrent deletions are compacted separately": RunPlan(403, thorough=True),
    "the last action retires a running node": RunPlan(177, thorough=True),
    "a node joins through a reverted node": RunPlan(465, churn=True, thorough=True),
    "a clone's heartbeat is replaced by an earlier report of its original": RunPlan(2776, churn=True, thorough=True),
}
"""One run for each cause of a failure. Add every seed that fails here or below."""
OTHER_FAILED_RUNS = (RunPlan(2284, thorough=True), RunPlan(3181, churn=True, thorough=True))


@pytest.mark.slow
@pytest.mark.parametrize("situation", RARE_RUNS)
def test_a_rare_situation(situation: str) -> None:
    assert_no_violations(list(run_all([RARE_RUNS[situation]])))


@pytest.mark.slow
def test_a_cluster_beyond_a_full_mesh() -> None:
    assert_no_violations(list(run_all([RunPlan(2, nodes=2 * limit("full_mesh"), steps=15, seconds=8, churn=True)])))


@pytest.mark.nightly
def test_five_nodes_under_every_fault(five_nodes: list[RunResult]) -> None:
    assert_no_violations(five_nodes)
    assert len({outcome.trace for outcome in five_nodes}) == len(five_nodes) == 200
    assert sum(outcome.edits for outcome in five_nodes) > 4_000


@pytest.mark.nightly
def test_two_hundred_nodes(two_hundred_nodes: list[RunResult]) -> None:
    assert_no_violations(two_hundred_nodes)


@pytest.mark.nightly
def test_many_seeds_take_the_rare_paths(five_nodes: list[RunResult], two_hundred_nodes: list[RunResult]) -> None:
    assert set(ALWAYS) < set(COVERAGE_EVENTS)
    happened = sum((outcome.coverage for outcome in (*five_nodes, *two_hundred_nodes)), Counter[str]())
    assert not set(ALWAYS) & set(uncovered_events(happened) + [name for name in COVERED_ELSEWHERE if not happened[name]])


def simulated(hash_seed: str, *words: str) -> list[str]:
    done = subprocess.run(
        [sys.executable, "-m", "scripts.simulation", *words],
        cwd=ROOT, env={**os.environ, "PYTHONHASHSEED": hash_seed}, capture_output=True, text=True, timeout=patient(120), check=False,
    )  # fmt: skip
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout.splitlines()


@pytest.mark.slow
def test_a_seed_gives_the_same_trace_in_every_process() -> None:
    lines = [simulated(hash_seed, "--seed", "4", "--steps", "50", "--churn") for hash_seed in ("1", "2")]
    assert lines[0][-1] == lines[1][-1]
    word, trace = lines[0][-1].split()
    assert word == "trace" and len(bytes.fromhex(trace)) == 32
    assert simulated("1", "--seed", "5", "--steps", "50", "--churn")[-1] != lines[0][-1]


@pytest.mark.nightly
@pytest.mark.parametrize("churn", [False, True])
def test_the_trace_does_not_depend_on_set_order(churn: bool) -> None:
    """The order of edits must not depend on the hash seed of the process."""
    words = ("--seed", "190", "--seeds", "11", "--jobs", "1", *(("--churn",) if churn else ()))
    assert len({simulated(hash_seed, *words)[-1] for hash_seed in ("1", "4")}) == 1


@pytest.mark.nightly
def test_many_seeds_give_the_same_trace_with_any_number_of_workers() -> None:
    words = ("--seed", "1", "--seeds", "4", "--steps", "20")
    assert simulated("3", *words, "--jobs", "1")[-1] == simulated("4", *words, "--jobs", "2")[-1]


@pytest.mark.nightly
def test_the_seeds_of_this_commit_and_all_that_have_failed() -> None:
    """Each commit tries other seeds, and repeats its own. Nodes join and leave in those with an odd number."""
    commit = subprocess.run(["git", "rev-parse", "HEAD"], cwd=ROOT, capture_output=True, text=True, check=True).stdout
    first = int(commit[:8], 16)
    plans = [RunPlan(seed, churn=seed % 2 == 1, thorough=True) for seed in range(first, first + 1_000)]
    assert_no_violations(list(run_all([*RARE_RUNS.values(), *OTHER_FAILED_RUNS, *plans])))


@pytest.mark.nightly
def test_a_thousand_nodes() -> None:
    assert_no_violations(list(run_all([RunPlan(7, nodes=1_000, churn=True)])))
