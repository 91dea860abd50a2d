"""Properties of the planner, over sequences of configurations on a host whose maps gain and lose users."""

from dataclasses import replace
from functools import partial
from typing import NamedTuple

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from apply.config.model import Lun
from apply.reconcile.desired import DesiredState
from apply.reconcile.plan import Action, Mode
from tests.apply.reconcile.planning import MOUNTED, OPEN, ModelHost, friendly_host
from tests.apply.reconcile.restartable_host import A, B, C, desired

pytestmark = pytest.mark.slow

LUNS = (A, B, C)
thorough = settings(max_examples=5 * settings().max_examples, derandomize=True)


class Edit(NamedTuple):
    wanted: DesiredState
    users: dict[str, str]
    mode: Mode


@st.composite
def configurations(draw):
    """Return a function that renders one configuration with a given digest."""
    aliases = draw(st.permutations(["x", "y", "z", None]))
    options = st.sampled_from([{}, {"no_path_retry": "5"}])
    luns = [Lun(wwid, alias, options=draw(options)) for wwid, alias in zip(LUNS, aliases, strict=False) if draw(st.booleans())]
    return partial(desired, *luns, overrides=draw(st.sampled_from(["", "", "# a comment\n"])))


@st.composite
def edits(draw):
    wanted = draw(configurations())(digest=draw(st.sampled_from(["d1", "d2"])))
    if draw(st.sampled_from([False, False, False, True])):
        wanted = replace(wanted, may_remove=False, waits=True)
    users = draw(st.dictionaries(st.sampled_from(LUNS), st.sampled_from([MOUNTED, OPEN])))
    return Edit(wanted, users, draw(st.sampled_from([Mode.NORMAL, Mode.FORCED])))


hosts = st.builds(friendly_host, st.just(LUNS), st.sets(st.sampled_from(LUNS)), accept_renames=st.booleans())
histories = st.lists(edits(), min_size=2, max_size=5)


def applies(host, history):
    """Yield the host before each edit, the edit and its plan."""
    for edit in history:
        host = replace(host, users={wwid: user for wwid, user in edit.users.items() if wwid in host.maps})
        plan = host.plan(edit.wanted, edit.mode)
        yield host, edit, plan
        host = host.after(plan)


def is_empty(plan):
    return plan.decision.action is Action.VERIFY and not (plan.changes.has_changes or plan.pruning.ready or plan.naming.renames)


@thorough
@given(configurations(), st.sets(st.sampled_from(LUNS)), st.sampled_from([Mode.NORMAL, Mode.FORCED]))
def test_the_plan_for_a_host_in_the_desired_state_is_empty(configuration, used, mode):
    wanted = configuration(digest="d1")
    bare = ModelHost(visible=LUNS)
    host = replace(bare.after(bare.plan(wanted)), users=dict.fromkeys(used, MOUNTED))
    assert (host.files.installed, host.maps.keys()) == (wanted.rendered.files, wanted.allow_list)
    assert is_empty(host.plan(wanted, mode))
    assert is_empty(host.plan(configuration(digest="d2"), mode)), "an edit that does not concern multipathd"


@thorough
@given(hosts, histories)
def test_the_plan_after_an_executed_plan_is_empty(first, history):
    for host, edit, plan in applies(first, history):
        if plan.decision.action is Action.WRITE:
            again = host.after(plan).plan(edit.wanted, edit.mode)
            # On a waiting node, the rename of a map whose name was just kept needs consent too.
            awaits_consent = edit.wanted.waits and plan.naming.kept and again.decision.action is Action.HOLD
            assert is_empty(again) or awaits_consent


def test_a_withheld_rename_does_not_happen_through_the_file_of_kept_names():
    waiting = replace(desired(Lun(A), digest="d1"), may_remove=False, waits=True)
    history = [Edit(desired(Lun(B, "y"), digest="d1"), {A: MOUNTED}, Mode.NORMAL), Edit(waiting, {}, Mode.FORCED)]
    *_, (host, _, plan) = applies(friendly_host(LUNS, {A}, accept_renames=True), history)
    assert plan.withheld and host.after(plan).maps[A] == "mpatha"
    assert host.after(host.plan(desired(Lun(A), digest="d1"), Mode.FORCED)).maps[A] == A


def test_a_withheld_removal_keeps_the_name_that_an_unfinished_teardown_has_preserved():
    waiting = replace(desired(digest="d1"), may_remove=False, waits=True)
    history = [
        Edit(desired(Lun(C), digest="d1"), {}, Mode.NORMAL),
        Edit(desired(digest="d1"), {C: MOUNTED}, Mode.NORMAL),
        Edit(waiting, {}, Mode.FORCED),
    ]
    *_, (host, _, plan) = applies(friendly_host(LUNS, set()), history)
    assert plan.withheld and host.after(plan).maps == {C: C}


def test_a_removed_map_in_use_keeps_its_alias_even_if_the_successor_cannot_take_it_yet():
    history = [
        Edit(desired(Lun(B, "y"), Lun(C, "z"), digest="d1"), {}, Mode.NORMAL),
        Edit(desired(Lun(B, "z"), digest="d1"), {B: MOUNTED, C: OPEN}, Mode.NORMAL),
    ]
    *_, (_, _, plan) = applies(friendly_host(LUNS, set()), history)
    [refusal] = plan.decision.refusals
    assert (plan.decision.action, refusal.code) == (Action.REFUSE, "alias-conflict") and OPEN in refusal.message


@thorough
@given(hosts, histories)
def test_no_map_in_use_is_removed_or_renamed_without_consent(first, history):
    for host, edit, plan in applies(first, history):
        after = host.after(plan)
        for wwid, user in host.users.items():
            assert wwid in after.maps
            has_new_alias = wwid in host.files.saved_main.luns and wwid in edit.wanted.allow_list
            has_consent = user == OPEN and (has_new_alias or host.files.accept_renames)
            assert after.maps[wwid] == host.maps[wwid] or has_consent


@thorough
@given(hosts, histories)
def test_a_waiting_node_takes_nothing_from_the_maps_that_it_manages(first, history):
    for host, edit, plan in applies(first, history):
        if edit.wanted.waits:
            managed = {wwid: name for wwid, name in host.maps.items() if wwid in host.files.saved_main.luns}
            assert managed.items() <= host.after(plan).maps.items()
