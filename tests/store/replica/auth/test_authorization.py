"""Authorization of edits, which depends only on each edit's causal past."""

from typing import Any

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from store.limits import limit
from store.replica.auth.authorization import CLUSTER_KEY, AuthorTable, founder
from store.replica.auth.members import MEMBER_PREFIX, Member, MemberState, Role, member_value
from store.replica.clocks import Dot
from store.replica.edits import CHANGE, SignedEdit, decode_edit
from store.replica.replica import Admission, Replica
from tests.support.edits import Scribe


def cluster() -> Replica:
    """Return a replica with admin n1, editor n2, observer n3 and admin n4."""
    replica: Replica = Scribe.replica(Scribe.founding("n1"))
    for name, role in (("n2", Role.EDITOR), ("n3", Role.OBSERVER), ("n4", Role.ADMIN)):
        replica.commit(Scribe.registration("n1", Scribe.member(name, role), replica.registers.clock))
    return replica


def own(replica: Replica, member: Member, *, life: str = "", author: str = "", **options: str) -> SignedEdit:
    """Return an edit in which a member changes its own registration."""
    value = {**member_value(member), **options}
    edit: SignedEdit = Scribe.edit(author or member.name, {MEMBER_PREFIX + member.name: value}, replica.registers.clock, life=life)
    return edit


@pytest.mark.parametrize("role", [Role.EDITOR, Role.OBSERVER])
@pytest.mark.parametrize("life", ["", "one"])
def test_a_member_may_leave_and_change_its_endpoint(role: Role, life: str) -> None:
    replica = cluster()
    name = "n2" if role is Role.EDITOR else "n3"
    moved = own(replica, Scribe.member(name, role), life=life, endpoint="tcp://elsewhere:1")
    assert replica.admit(moved) is Admission.READY
    replica.commit(moved)
    assert replica.registry.by_name[name].endpoint == "tcp://elsewhere:1"
    left = own(replica, Scribe.member(name, role, MemberState.LEFT), life=life)
    assert replica.admit(left) is Admission.READY
    replica.commit(left)
    assert replica.registry.by_name[name].state is MemberState.LEFT
    assert replica.void_count == 0


@pytest.mark.parametrize(
    "options",
    [
        {"role": "admin"},
        {"state": "retired"},
        {"actor": "00" * 16},
        {"signing-key": "00" * 32},
        {"curve-key": "0" * 40},
        {"state": "nonsense"},
    ],
)
def test_a_member_may_change_nothing_else_in_its_registration(options: dict[str, str]) -> None:
    replica = cluster()
    edit = own(replica, Scribe.member("n2", Role.EDITOR), **options)
    assert replica.is_void(edit)
    before = replica.registry.by_name
    replica.commit(edit)
    assert replica.registry.by_name == before
    assert replica.admit(own(replica, Scribe.member("n3", Role.OBSERVER), **options)) is Admission.REFUSED


def test_a_member_may_not_change_other_members_or_other_keys() -> None:
    replica = cluster()
    other = own(replica, Scribe.member("n3", Role.OBSERVER, MemberState.LEFT), author="n2")
    mine = {MEMBER_PREFIX + "n2": member_value(Scribe.member("n2", Role.EDITOR, MemberState.LEFT))}
    more = Scribe.edit("n2", {**mine, "defaults": {"x": "1"}}, replica.registers.clock)
    gone = Scribe.edit("n2", {MEMBER_PREFIX + "n2": None}, replica.registers.clock)
    assert all(replica.is_void(edit) for edit in (other, more, gone))
    assert not replica.is_void(Scribe.edit("n2", mine, replica.registers.clock))


@pytest.mark.parametrize("state", [MemberState.LEFT, MemberState.RETIRED])
def test_a_removed_member_cannot_come_back(state: MemberState) -> None:
    replica = cluster()
    n1 = Scribe.actor("n1")
    before = dict(replica.registers.clock)
    replica.commit(Scribe.registration("n1", Scribe.member("n2", Role.EDITOR, state), replica.registers.clock))
    replica.commit(own(replica, Scribe.member("n2", Role.EDITOR)))  # n2 registers as joined, after its removal
    replica.commit(Scribe.registration("n4", Scribe.member("n2", Role.EDITOR), before))  # n4 does the same, concurrently with the removal
    assert replica.registry.by_name["n2"].state is state
    assert not replica.registry.by_name["n2"].active
    replica.commit(Scribe.registration("n1", Scribe.member("n2", actor="n2 again"), replica.registers.clock))
    assert replica.registry.by_name["n2"].active
    assert replica.registers.clock[n1] == 6


def test_the_name_of_a_removed_member_passes_to_an_active_one() -> None:
    """This also applies if a node that missed the removal concurrently wrote the old registration."""
    replica = cluster()
    before = dict(replica.registers.clock)
    replica.commit(Scribe.registration("n1", Scribe.member("n2", Role.EDITOR, MemberState.RETIRED), replica.registers.clock))
    replica.commit(Scribe.registration("n1", Scribe.member("n2", actor="n2 again"), replica.registers.clock))
    replica.commit(Scribe.edit("n2", {MEMBER_PREFIX + "n2": member_value(Scribe.member("n2", Role.EDITOR))}, before))
    assert replica.registers.conflicts == ["member/n2"]
    assert replica.registry.by_name["n2"].actor == Scribe.actor("n2 again")
    assert replica.registry.contested == ()


def test_a_session_actor_needs_no_admission_and_has_its_owners_rights() -> None:
    replica = cluster()
    good = Scribe.edit("n2", {"defaults": {"x": "1"}}, replica.registers.clock, life="one")
    assert good.edit.actor != good.edit.owner == Scribe.actor("n2")
    assert replica.admit(good) is Admission.READY
    assert replica.signer(good) == Scribe.signing_key("n2")
    assert replica.was_admitted(good.edit.owner) and not replica.was_admitted(good.edit.actor)
    replica.commit(good)
    assert replica.registers.siblings("defaults")[0].dot == Dot(Scribe.session("n2", "one"), 1)
    forged = Scribe.edit("n2", {"defaults": {"x": "2"}}, replica.registers.clock, life="two", signer="n4")
    assert replica.admit(forged) is Admission.REFUSED
    assert replica.is_void(Scribe.edit("n2", {CLUSTER_KEY: None}, replica.registers.clock, life="two"))
    assert replica.admit(Scribe.edit("n3", {"defaults": {}}, replica.registers.clock, life="one")) is Admission.REFUSED
    assert replica.admit(Scribe.edit("n9", {"defaults": {}}, replica.registers.clock, life="one")) is Admission.REFUSED


def test_a_cluster_is_not_founded_by_a_session() -> None:
    changes = {CLUSTER_KEY: {"id": "c1"}, MEMBER_PREFIX + "n1": member_value(Scribe.member("n1"))}
    assert Scribe.replica().admit(Scribe.edit("n1", changes, life="one")) is Admission.REFUSED


def test_unauthorized_edits_are_counted_across_all_sessions_of_an_owner() -> None:
    replica = cluster()
    for n in range(limit("void_edits")):
        replica.commit(Scribe.edit("n2", {CLUSTER_KEY: None}, replica.registers.clock, life=f"{n % 3}"))
    assert replica.admit(Scribe.edit("n2", {CLUSTER_KEY: None}, replica.registers.clock, life="another")) is Admission.REFUSED
    assert replica.admit(Scribe.edit("n2", {"defaults": {}}, replica.registers.clock, life="another")) is Admission.READY


@given(st.randoms(use_true_random=False))
def test_concurrent_unauthorized_sessions_are_cut_off_identically_in_every_order(random: Any) -> None:
    """The decision depends on the edit's causal past, not on which edits a node happens to have."""
    start = cluster()
    edits: list[SignedEdit] = []
    for life in "ab":
        side = start.copy()
        for _ in range(limit("void_edits") + 2):
            edit = Scribe.edit("n2", {CLUSTER_KEY: None}, side.registers.clock, life=life)
            edits.append(edit)
            if side.admit(edit) is Admission.READY:
                side.commit(edit)
    replica = start.copy()
    left, refused = list(edits), set()
    random.shuffle(left)
    moved = True
    while moved:
        moved = False
        for edit in list(left):
            verdict = replica.admit(edit)
            if verdict is Admission.READY:
                replica.commit(edit)
                left.remove(edit)
                moved = True
            elif verdict is Admission.REFUSED:
                refused.add(edit.dot)
    assert refused == {edit.dot for edit in edits if edit.edit.counter > limit("void_edits")}
    assert replica.void_count == 2 * limit("void_edits")


@pytest.mark.slow
@settings(max_examples=2 * settings().max_examples)
@given(st.randoms(use_true_random=False))
def test_an_incremental_registry_update_equals_a_full_rebuild(random: Any) -> None:
    """Names are contested, reassigned, removed and moved. Refreshing only those names gives the same result as reading all."""
    replicas = [cluster() for _ in range(2)]
    edits: list[SignedEdit] = []
    for _ in range(random.randint(1, 14)):
        at = random.randrange(2)
        replica, by = replicas[at], ("n1", "n4")[at]
        name = random.choice(["n2", "n3", "x1", "x2"])
        who = random.choice(["n2", "n3", "one", "two"])
        member = Scribe.member(name, random.choice(list(Role)), random.choice(list(MemberState)), actor=who)
        changes = {MEMBER_PREFIX + name: member_value(member)} if random.random() < 0.9 else {MEMBER_PREFIX + name: None}
        edit = Scribe.edit(by, changes, replica.registers.clock, lamport=replica.registers.lamport + 1)
        replica.commit(edit)
        edits.append(edit)
        if random.random() < 0.3:
            other = replicas[1 - at]
            for raw in replica.edits_since(other.registers.clock, 10**9)[0]:
                other.commit(decode_edit(raw))
        for r in replicas:
            whole = Scribe.replica(*r.edits())
            assert r.registry.by_name == whole.registry.by_name
            assert list(r.registry.by_name) == sorted(r.registry.by_name)
            assert r.registry.contested == whole.registry.contested
            assert r.registry.active == whole.registry.active
            assert r.registry.by_key == whole.registry.by_key
            assert r.authors == whole.authors
            assert r._authors.admitted_at == whole._authors.admitted_at


def test_a_copy_is_independent() -> None:
    table = AuthorTable()
    copy = table.copy()
    edit = Scribe.founding("n1").edit
    copy.record(edit)
    copy.record_unauthorized(edit)
    assert table.admissions == {} and table.unauthorized == {} and table.admitted_at == {} and not table.witnesses
    assert copy.witnesses == {edit.dot}
    assert edit.kind == CHANGE


def test_an_author_that_was_never_admitted_is_not_authorized() -> None:
    replica = cluster()
    assert replica.is_void(Scribe.edit("n9", {"defaults": {}}, replica.registers.clock))


def test_an_edit_without_changes_is_no_key_rotation() -> None:
    replica = cluster()
    assert replica.admit(Scribe.edit("n3", {}, replica.registers.clock)) is Admission.REFUSED


@pytest.mark.parametrize("fields", [{"counter": 2}, {"context": {Scribe.actor("n2"): 1}}, {"identity": Scribe.actor("n2")}])
def test_a_founding_edit_has_no_past_and_no_other_owner(fields: dict[str, Any]) -> None:
    edit = Scribe.founding("n1").edit
    assert founder(edit, Scribe.cluster) is not None
    assert founder(msgspec.structs.replace(edit, **fields), Scribe.cluster) is None
