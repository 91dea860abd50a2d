"""The validation of a whole draft, and of the parts into which it is split."""

import pytest

from agent.cluster.view.config_text_cache import ConfigTextCache
from agent.edits.draft import ValidationContext, make_draft
from apply.config.host_facts import ArrayModel, NoHostFacts
from apply.config.model import build_model
from apply.config.split_edit import IndivisibleEditError
from store.codes.multipath_options import DETECTED_INSTEAD, OVERRIDES_ACCESS
from store.document import OVERRIDES

A, B = (f"wwid/3600{number:028x}" for number in (1, 2))
INEFFECTIVE = {A: {"prio": "const"}}
ACCESS = {OVERRIDES: {"text": "defaults {\n uid 1000\n}\n"}}


class AluaHosts(NoHostFacts):
    def array_of(self, wwid):
        return ArrayModel("NETAPP", "LUN", {}, alua=True)


def draft_of(changes, before=None, **options):
    return make_draft(before or {}, changes, ValidationContext(AluaHosts(), build_model, ConfigTextCache(), ["n1"]), 10**6, **options)


@pytest.mark.parametrize(
    ("changes", "options", "errors"),
    [
        (INEFFECTIVE, {}, [DETECTED_INSTEAD]),
        (INEFFECTIVE, {"stored": True}, []),
        (ACCESS, {"stored": True}, [OVERRIDES_ACCESS]),
        (ACCESS, {"whole": True}, [OVERRIDES_ACCESS]),
        (ACCESS, {"stored": True, "whole": True}, []),
    ],
)
def test_a_draft_has_parts_only_without_errors_and_stored_values_have_fewer(changes, options, errors):
    draft = draft_of(changes, **options)
    assert [error.code for error in draft.errors] == errors
    assert draft.parts == (() if errors else (changes,))


def test_a_split_is_refused_if_a_part_would_leave_an_invalid_configuration(monkeypatch):
    before = {A: {"alias": "a"}, B: {"alias": "b"}}
    swap = {A: before[B], B: before[A]}
    monkeypatch.setattr("agent.edits.draft.split_changes", lambda *_: [{A: swap[A]}, {B: swap[B]}])
    with pytest.raises(IndivisibleEditError):
        draft_of(swap, before)
