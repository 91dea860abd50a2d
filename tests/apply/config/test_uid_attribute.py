"""A WWID that a host has because of `uid_attribute ID_WWN`."""

from functools import partial
from typing import Any

import pytest

from apply.config.importing.bindings_wwids import read_bindings, read_wwids
from apply.config.importing.multipath_conf import plan_import, read_multipath_conf
from apply.config.model import build_model
from apply.config.uid_attribute import UID_ATTRIBUTE_HINT
from tests.apply.config.visible_luns import A, VisibleLuns, hints

WWN = "0x20150002ac012345"


@pytest.mark.parametrize("seen", [WWN, A])
@pytest.mark.parametrize(
    "importer",
    [
        read_wwids(f"/{WWN}/\n"),
        read_bindings(f"data {WWN}\n"),
        partial(plan_import, read_multipath_conf(f"multipaths {{\n multipath {{\n wwid {WWN}\n }}\n}}\n")),
    ],
)
def test_an_import_names_the_cause_only_if_a_node_has_that_wwid(importer: Any, seen: str) -> None:
    changes, [note] = importer({}, VisibleLuns(seen), build_model)
    assert not changes and note.message.startswith("line ")
    assert (note.hint == UID_ATTRIBUTE_HINT) == (seen == WWN)


def test_a_wwn_that_is_unambiguous_gets_the_cause_in_its_warning() -> None:
    [hint] = hints({}, "35000c500a1b2c3d4", seen=("0x5000c500a1b2c3d4",)).values()
    assert UID_ATTRIBUTE_HINT in hint
