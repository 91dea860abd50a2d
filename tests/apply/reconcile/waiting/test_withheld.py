"""The division of a configuration into the harmless part and the changes that need consent."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.config.model import Lun, Model
from apply.files.render import OVERRIDES_DROP_IN, render_drop_ins
from apply.reconcile.desired import DesiredState
from apply.reconcile.waiting.withheld import PresentState, without_removals

A, B = "361", "362"


def state(*luns: Lun, overrides: str = "", **defaults: str) -> DesiredState:
    model = Model(defaults=defaults, luns={lun.wwid: lun for lun in luns}, overrides=overrides, empty=not (luns or defaults or overrides))
    return DesiredState("d", render_drop_ins(model, digest="d", tools_version=(0, 9, 4)), model.enabled_wwids, False, empty=model.empty)


def lun(wwid: str = A, alias: str | None = "a", **options: str) -> Lun:
    return Lun(wwid, alias, options=options)


def divide(old: DesiredState, new: DesiredState, **host: Any) -> tuple[DesiredState, tuple[str, ...]]:
    return without_removals(new, PresentState(old.rendered.files, old.allow_list, **host))


@pytest.mark.parametrize(
    ("old", "new", "is_withheld"),
    [
        (lun(), lun(alias="b"), True),
        (lun(), lun(alias=None), True),
        (lun(alias=None), lun(), True),
        (lun(no_path_retry="queue"), lun(), True),
        (lun(no_path_retry="120"), lun(no_path_retry="12"), False),
        (lun(failback="manual"), lun(), True),
        (lun(no_path_retry="12"), lun(no_path_retry="120"), False),
        (lun(no_path_retry="fail"), lun(no_path_retry="12"), False),
        (lun(), lun(no_path_retry="queue"), False),
        (lun(failback="manual"), lun(failback="immediate"), False),
    ],
)
def test_a_change_of_one_lun(old: Lun, new: Lun, is_withheld: bool) -> None:
    harmless, withheld = divide(state(old), state(new, lun(B, "other")))
    assert bool(withheld) == is_withheld
    assert harmless.rendered.main.luns == state(old if is_withheld else new, lun(B, "other")).rendered.main.luns


@pytest.mark.parametrize(
    ("new", "host", "is_added"),
    [
        (lun(B, "b", no_path_retry="fail"), {}, True),
        (lun(B, "a"), {}, False),
        (lun(B, "b"), {"renamed": [B]}, False),
    ],
)
def test_a_new_lun_takes_nothing_from_an_existing_map(new: Lun, host: Any, is_added: bool) -> None:
    harmless, withheld = divide(state(lun()), state(new), **host)
    assert (harmless.allow_list, len(withheld)) == (({A, B}, 1) if is_added else ({A}, 2))


@pytest.mark.parametrize("new", ["", "overrides {\n\tno_path_retry queue\n}\nblacklist {\n\tdevnode sda\n}\n"])
def test_overrides_that_lose_a_line_or_may_hide_a_disk_are_withheld(new: str) -> None:
    old = state(lun(), overrides="overrides {\n\tno_path_retry queue\n}\n")
    harmless, withheld = divide(old, state(lun(), overrides=new))
    assert withheld and harmless.rendered.files[OVERRIDES_DROP_IN] == old.rendered.files[OVERRIDES_DROP_IN]


QUEUEING = ("fail", "5", "120", "queue")
OPTIONS = st.fixed_dictionaries({}, optional={"no_path_retry": st.sampled_from(QUEUEING)})


@st.composite
def states(draw: Any) -> DesiredState:
    wwids = draw(st.lists(st.sampled_from([A, B, "363"]), unique=True))
    aliases = draw(st.permutations(["a", "b", "c", None]))
    return state(*(lun(wwid, alias, **draw(OPTIONS)) for wwid, alias in zip(wwids, aliases, strict=False)), **draw(OPTIONS))


@given(states(), states())
def test_the_harmless_part_removes_and_renames_nothing(old: DesiredState, new: DesiredState) -> None:
    harmless, withheld = divide(old, new)
    assert withheld or harmless is new
    for wwid in old.allow_list:
        assert harmless.rendered.main.luns[wwid].get("alias") == old.rendered.main.luns[wwid].get("alias")
        assert old.rendered.main.options_of(wwid).keys() <= harmless.rendered.main.options_of(wwid).keys()
    names = [section.get("alias", wwid) for wwid, section in harmless.rendered.main.luns.items()]
    assert len(set(names)) == len(names)
