"""The agent's protection from the OOM killer: the unit grants it, and only programs that change the host keep it."""

from pathlib import Path
from unittest.mock import patch

import pytest

from apply.host import child_process
from apply.host.run_command import HostProgramRunner
from scripts.cluster.patience import patient

UNIT = Path(__file__).parents[3] / "packaging/pathmesh.service"
OWN_ADJUSTMENT = Path("/proc/self/oom_score_adj")


def test_the_unit_protects_the_agent_and_keeps_its_runtime_files():
    settings = {"OOMScoreAdjust=-900", "OOMPolicy=continue", "RuntimeDirectoryPreserve=yes", "TimeoutStopSec=30"}
    assert settings <= set(UNIT.read_text().splitlines())


@pytest.mark.parametrize(("adjustment", "expected"), [(-900, True), (0, False), (500, False), (None, False)])
def test_only_a_negative_adjustment_is_a_protection(adjustment, expected):
    with patch.object(child_process, "read_number", return_value=adjustment):
        assert child_process._has_oom_protection.__wrapped__() is expected


@pytest.fixture
def inherited():
    """Give this process an adjustment that stands in for the protection, because a negative one needs CAP_SYS_RESOURCE."""
    before = OWN_ADJUSTMENT.read_text()
    try:
        OWN_ADJUSTMENT.write_text("0")
    except PermissionError:
        pytest.skip("the tests run with a minimum for the OOM adjustment")
    OWN_ADJUSTMENT.write_text("7")
    with patch.object(child_process, "_has_oom_protection", return_value=True):
        yield "7\n"
    OWN_ADJUSTMENT.write_text(before)


@pytest.mark.anyio
async def test_only_a_program_that_changes_the_host_keeps_the_protection(inherited):
    programs = HostProgramRunner()
    wait_for_reset = 'until [ "$(cat /proc/$$/oom_score_adj)" = 0 ]; do sleep 0.05; done'
    assert (await programs.run("sh", "-c", wait_for_reset, seconds=patient(2))).status == 0
    modifying = await programs.run_modifying("sh", "-c", "sleep 0.1; cat /proc/$$/oom_score_adj", seconds=patient(10))
    assert modifying.stdout == inherited
