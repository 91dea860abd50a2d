"""The reader of systemd's state."""

from unittest.mock import AsyncMock

import pytest

from apply.host.run_command import ProgramOutput
from apply.volumes.names.systemd import running_bound_units
from store.errors import UnavailableError


@pytest.mark.anyio
@pytest.mark.parametrize("answer", ["Id=dev-sda.device\nBoundBy=", "Id=dev-sda.device\n\nBoundBy="], ids=["missing unit", "missing name"])
async def test_an_incomplete_answer_does_not_mean_that_no_unit_is_bound(answer):
    programs = AsyncMock()
    programs.run.return_value = ProgramOutput(0, answer, "")
    with pytest.raises(UnavailableError, match="not understood"):
        await running_bound_units(programs, ["/dev/sda", "/dev/sdb"])
