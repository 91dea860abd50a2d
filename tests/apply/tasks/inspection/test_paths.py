"""The verdict on a path device's answer."""

from apply.host.scsi.devices import Answer, Identity, ScsiDevice
from apply.tasks.inspection.paths import PathVerdict, verdict
from tests.apply.tasks.inspected_host import WWID


def test_an_answer_without_a_wwid_does_not_prove_another_disk():
    device = ScsiDevice("sda", "1:0:0:1", "", frozenset({WWID}), 1, "running", ())
    assert verdict(WWID, device, Identity(Answer.IDENTIFIED, frozenset())) is PathVerdict.UNVERIFIABLE
