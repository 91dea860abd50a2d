"""The two generated pages of limits."""

import re

from scripts.reference.limits import internal_reference, reference
from store.limits import LIMITS


def test_each_limit_is_on_exactly_one_page() -> None:
    user, internal = (re.findall(r"^\| `(\w+)`", page, re.MULTILINE) for page in (reference(), internal_reference()))
    assert sorted(user + internal) == sorted(LIMITS)
    assert "wwid_sections" in user and "hold_back_edits" in internal
