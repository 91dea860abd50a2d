"""LVM's settings and the matcher of its filters."""

import pytest

from apply.volumes.lvm_patterns import Action, action_for
from apply.volumes.lvm_settings import parse_settings
from tests.apply.volumes.lvm_filter_cases import CASES, NAME

NAMES = ["/dev/dm-3", f"/dev/mapper/{NAME}", f"/dev/disk/by-id/dm-name-{NAME}", "/dev/disk/by-id/dm-uuid-mpath-36001405" + "0" * 25]


@pytest.mark.parametrize(("value", "passes"), CASES)
def test_the_verdict_is_that_of_lvm(value, passes):
    patterns = parse_settings(f"devices {{\n filter = {value}\n}}")["devices/filter"]
    if passes is None:
        with pytest.raises(ValueError, match="invalid"):
            action_for(patterns, NAMES)
    else:
        assert (action_for(patterns, NAMES) is not Action.REJECT) == passes


def test_settings():
    text = 'devices {\n # filter = []\n filter = [ "a|#\\"|",\n "r|\\\\.|" ] sub { a=1 } }\ndevices/scan = "/dev"'
    assert parse_settings(text) == {"devices/filter": ['a|#"|', "r|\\.|"], "devices/sub/a": ["1"], "devices/scan": ["/dev"]}


@pytest.mark.parametrize("text", ["a { b = [ 1 }", "}", "a b", "a ="])
def test_malformed_settings(text):
    with pytest.raises(ValueError, match=r"incomplete|no value"):
        parse_settings(text)
