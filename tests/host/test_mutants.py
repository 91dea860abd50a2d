"""The audit passes every unchanged setup, and none of ten mutants that fail to return from a real reboot."""

import os
from pathlib import Path

import pytest

from scripts.hostlab.mutation import disks, table
from scripts.hostlab.mutation.runner import run_mutants
from tests.host.requirements import skip_or_fail

SEED, COUNT = 1, 10


@pytest.mark.nightly
@pytest.mark.parametrize("release", [disks.RELEASE])
def test_the_audit_passes_no_mutant_that_fails(tmp_path):
    skip_or_fail(disks.why_not())
    guests = int(os.environ.get("PATHMESH_GUEST_WORKERS", "2"))
    results = Path(os.environ.get("PATHMESH_MUTANT_RESULTS") or tmp_path)
    scores = run_mutants(SEED, COUNT, results, print, guests=guests, again=())
    print(table.render(scores))
    assert table.faults(scores) == []
    mutated = [score for score in scores if score.mutant is not None]
    assert len(mutated) == COUNT
    assert {score.failed for score in mutated} == {True, False}, "the probes must tell the mutants apart"
