"""Bugs that are planted in the way into the cluster must be found.

The simulator lets nodes in without tokens. So a seed draws the clocks here, and the real `join` asks a real book of tokens.
"""

import asyncio
import time
from collections.abc import Callable
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

import pytest

from agent.settings.file import load_settings
from agent.settings.schema import Settings
from agent.statedir import bootstrap
from gossip.join.messages import JoinCode, JoinReply, JoinRequest
from gossip.join.token_text import TokenCode
from gossip.join.tokens import JoinToken, TokenRecord, TokenStore
from gossip.wire.keys import NodeKeys
from scripts.memory_records import MemoryRecords
from store.errors import UsageError
from store.replica.auth.members import Role

Patch = pytest.MonkeyPatch
SEEDS = 8
MADE = 1_800_000_000
HOUR = 3600


# -- the bugs ---------------------------------------------------------------------------------------------------------


def judged_by_the_joiners_clock(patch: Patch) -> None:
    """The joiner does not ask with a token that has expired by its own clock."""
    join = bootstrap.join_cluster

    def mutant(settings: Settings, text: str, name: str) -> JoinReply:
        if time.time() >= JoinToken.parse(text).expires:
            raise UsageError("the token has expired", code=TokenCode.EXPIRED)
        return join(settings, text, name)

    patch.setattr(bootstrap, "join_cluster", mutant)


def judged_by_no_clock(patch: Patch) -> None:
    """The sponsor leaves it to the joiner."""
    state = TokenRecord.state
    patch.setattr(TokenRecord, "state", lambda record, _now: state(record, 0))


# -- what finds them --------------------------------------------------------------------------------------------------


def joined(age: int, ahead: int) -> str:
    """What comes of a token for an hour, `age` seconds later, if the joiner's clock is `ahead` of the sponsor's."""
    book, key = TokenStore(MemoryRecords()), NodeKeys.generate().join_public
    token = asyncio.run(book.create(["tcp://127.0.0.1:7947"], key, "c" * 32, role=Role.EDITOR, uses=1, ttl_seconds=HOUR, now=MADE))

    async def sponsor(_token: JoinToken, request: JoinRequest, _timeout: float) -> JoinReply:
        await book.redeem(request.token_id, request.secret, request.actor, MADE + age)
        return JoinReply(ok=True, code=JoinCode.OK, cluster=token.cluster, cluster_name="san")

    with TemporaryDirectory() as home, Patch.context() as patch:
        file = Path(home, "pathmesh.toml")
        file.write_text(f'[node]\nkeys_dir = "{home}/keys"\nstate_dir = "{home}/state"\n[gossip]\nlisten = "tcp://127.0.0.1:7946"\n')
        patch.setattr(bootstrap, "request_join", sponsor)
        patch.setattr(time, "time", lambda: float(MADE + age + ahead))
        try:
            bootstrap.join_cluster(load_settings(file), token.text(), "n2")
        except UsageError as refusal:
            return refusal.code
        return JoinCode.OK


def wrong_clocks(seed: int) -> str:
    """What went wrong with this seed; empty if nothing did."""
    random = Random(seed)
    age, ahead = random.randrange(2 * HOUR), random.choice((-1, 1)) * random.choice((2 * HOUR, 400 * 24 * HOUR))
    came, right = joined(age, ahead), JoinCode.OK if age < HOUR else TokenCode.EXPIRED
    return "" if came == right else f"{came}: a token that is {age} s old, a joiner that is {ahead} s ahead"


MUTANTS: dict[str, tuple[Callable[[Patch], None], str]] = {
    "token judged by the joiner's clock": (judged_by_the_joiners_clock, TokenCode.EXPIRED),
    "token judged by no clock": (judged_by_no_clock, JoinCode.OK),
}
"""Each with the wrong outcome that gives it away."""


def test_a_token_expires_by_the_clock_of_the_node_that_made_it() -> None:
    assert not [why for seed in range(1, SEEDS + 1) if (why := wrong_clocks(seed))]


@pytest.mark.parametrize("name", MUTANTS)
def test_wrong_clocks_kill(name: str, monkeypatch: Patch) -> None:
    plant, outcome = MUTANTS[name]
    with monkeypatch.context() as patch:
        plant(patch)
        killer = next((seed for seed in range(1, SEEDS + 1) if wrong_clocks(seed).startswith(outcome)), None)
    assert killer is not None, f"{name}: not found in {SEEDS} seeds"
    assert not wrong_clocks(killer), "the same seed holds without the bug"
