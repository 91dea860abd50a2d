"""The probe of a LUN's contents, with recorded answers in place of the programs."""

import pytest

from apply.host.run_command import ProgramOutput
from apply.tasks.inspection.contents import probe_at, probe_contents
from store.errors import UnavailableError
from store.limits import MIB

pytestmark = pytest.mark.anyio


class Programs:
    """The programs for a LUN without a signature, of which dd returns 1 MiB of zeros."""

    def __init__(self, *, size=MIB, blkid_status=2):
        self.outputs = {"blockdev": str(size), "wipefs": '{"signatures": []}', "dd": "\0" * MIB, "blkid": ""}
        self.blkid_status = blkid_status

    async def run(self, program, *arguments, seconds):
        return ProgramOutput(self.blkid_status if program == "blkid" else 0, self.outputs[program], "")


async def test_a_failed_blkid_does_not_mean_that_there_is_no_signature():
    assert await probe_at(Programs(), "/dev/sda", 0) == {}
    with pytest.raises(UnavailableError, match="blkid"):
        await probe_at(Programs(blkid_status=4), "/dev/sda", 0)


async def test_a_short_read_does_not_prove_that_a_lun_is_blank():
    assert await probe_contents(Programs(), "/dev/sda") == []
    with pytest.raises(UnavailableError, match="dd returned only"):
        await probe_contents(Programs(size=64 * MIB), "/dev/sda")
