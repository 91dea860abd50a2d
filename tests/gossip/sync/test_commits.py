"""The commit pipeline: an edit is not announced before it is durable."""

from collections.abc import Callable
from typing import Any

import pytest
from msgspec.structs import replace

from gossip.events import Accepted, Commit, CommitFailed, LocalEdit, Rejected
from gossip.sync.actor_choice import Continuity
from gossip.wire.messages import Delta
from store.codes.finding import Finding
from store.limits import limit
from store.replica.auth.key_rotation import curve_key_of, possession_message, rotation_value, successor_actor
from store.replica.auth.members import MemberState
from store.replica.feature_level import LEVEL_KEY, TRUST_LEVEL, level_value
from tests.support.edits import Scribe

Make = Callable[..., Any]


def write(parts: Any, request: int, **options: str) -> bool:
    """Change the defaults on n1 and return whether the edit was queued for commit."""
    return bool(parts.commits.write(LocalEdit(request, {"defaults": options}, 1.0), Continuity.UNPROVEN))


def effects_of(parts: Any, kind: type[Any]) -> list[Any]:
    """Return the pending effects of one type and discard the others."""
    return [effect for effect in parts.effects() if isinstance(effect, kind)]


def test_an_edit_is_announced_only_once_it_is_durable(parts: Make) -> None:
    p = parts("n2")
    p.open("n2")
    assert write(p, 7, a="1")
    assert p.commits.start_batch() and not p.commits.start_batch(), "one transaction at a time"
    [commit] = p.effects()
    assert isinstance(commit, Commit) and p.state.replica.registers.value("defaults") is None
    assert p.commits.on_committed(commit.batch, p.now) == {"defaults"}
    assert p.state.replica.registers.value("defaults") == {"a": "1"}
    push, accepted = p.effects()
    assert push.message == Delta(edits=(commit.batch[0].raw,), push=True)
    assert accepted == Accepted(7, commit.batch[0].dot)
    assert not p.commits.start_batch(), "nothing waits"


def test_edits_that_depend_on_a_failed_commit_are_dropped_with_it(parts: Make) -> None:
    p = parts("n2")
    p.open("n2")
    assert write(p, 1, a="1") and p.commits.start_batch()
    [commit] = effects_of(p, Commit)
    assert write(p, 2, a="2") and not p.commits.start_batch()
    p.commits.on_failed(CommitFailed(commit.batch, "disk full"))
    assert [(e.request, e.code) for e in effects_of(p, Rejected)] == [(1, "storage-failed"), (2, "storage-failed")]
    assert not p.commits.start_batch() and p.state.replica.registers.value("defaults") is None


def test_only_the_first_of_several_failures_is_reported(parts: Make) -> None:
    p = parts("n2")
    p.commits.record_disk_failure("disk full")
    p.commits.record_disk_failure("disk full")
    assert len(effects_of(p, Finding)) == 1
    p.commits.record_disk_success()
    p.commits.record_disk_failure("disk full")
    assert len(effects_of(p, Finding)) == 1


def test_a_refusal_is_known_before_the_edit_is_created(parts: Make) -> None:
    p = parts("n2")
    wanted = [LocalEdit(0, {"defaults": {"a": "1"}}, 1.0)]
    assert p.commits.refusal(wanted, Continuity.UNPROVEN) is None
    p.commit(Scribe.registration("n1", Scribe.member("n1", state=MemberState.LEFT), p.clock))
    code, _ = p.commits.refusal(wanted, Continuity.UNPROVEN)
    assert code == "left"
    assert not p.effects() and not p.commits.start_batch()


@pytest.mark.parametrize("over", [0, 1])
def test_the_size_of_an_edit_is_validated_exactly_before_it_is_created(parts: Make, over: int) -> None:
    p = parts("n2")
    empty = len(p.authoring.create(LocalEdit(1, {"overrides": {"text": "x" * 70_000}}, 1.0), Continuity.UNPROVEN).raw) - 70_000
    p.authoring.require_proof()  # the next one goes under another actor
    edit = LocalEdit(1, {"overrides": {"text": "x" * (limit("edit_bytes") - empty + over)}}, 1.0)
    refusal = p.commits.refusal([edit], Continuity.UNPROVEN)
    assert p.commits.write(edit, Continuity.UNPROVEN) is (refusal is None) is (over == 0)
    if refusal is not None:
        assert effects_of(p, Rejected) == [Rejected(1, *refusal)] and refusal[0] == "edit-too-large"


def test_a_dry_run_changes_nothing(parts: Make) -> None:
    p = parts("n2")
    state, actor = p.state.random.getstate(), p.authoring.actor
    edit = LocalEdit(0, {"defaults": {"a": "1"}}, 1.0)
    assert p.commits.refusal([edit] * limit("pending_local_edits"), Continuity.UNPROVEN) is None
    assert p.commits.refusal([edit] * (limit("pending_local_edits") + 1), Continuity.UNPROVEN)[0] == "busy"
    assert (p.state.random.getstate(), p.authoring.actor) == (state, actor) and not p.holdback.waiting and not p.effects()


def test_a_key_rotation_with_an_invalid_proof_is_not_written(parts):
    p = parts("n2")
    p.commit(Scribe.edit("n1", {LEVEL_KEY: level_value(TRUST_LEVEL)}, p.clock))
    key, former = Scribe.signing_key("new"), Scribe.actor("n1")
    curve = curve_key_of(key)
    successor = replace(Scribe.member("n1"), actor=successor_actor("n1", key, curve), curve_key=curve, signing_key=key)
    for signer, codes in (("stranger", ["forbidden"]), ("new", [])):
        proof = key + Scribe.sign(signer, possession_message(former, successor.actor))
        p.commits.write(LocalEdit(1, {"member/n1": rotation_value(successor, former, proof, [])}, 1.0), Continuity.SURE)
        assert [rejected.code for rejected in effects_of(p, Rejected)] == codes
