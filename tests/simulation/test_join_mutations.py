"""Mutation tests for the expiry of join tokens.

The simulator admits nodes without tokens. Here, a seed selects the clocks, and the real `join_cluster` uses a real token store.
"""

import asyncio
import time
from collections.abc import Callable
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

import pytest

from agent.base.settings.file import load_settings
from agent.base.settings.schema import Settings
from agent.base.statedir import bootstrap
from gossip.join.messages import JoinCode, JoinReply, JoinRequest
from gossip.join.token_text import TokenCode
from gossip.join.tokens import JoinToken, TokenRecord, TokenStore
from gossip.wire.keys import NodeKeys
from scripts.memory_records import MemoryRecords
from store.errors import UsageError
from store.replica.auth.members import Role

Patch = pytest.MonkeyPatch
SEEDS = 8
CREATED = 1_800_000_000
HOUR = 3600


# -- mutants -----------------------------------------------------------------------------------------------------------


def expiry_checked_by_joiner(patch: Patch) -> None:
    """The joiner rejects a token that has expired by its own clock."""
    join = bootstrap.join_cluster

    def mutant(settings: Settings, text: str, name: str) -> JoinReply:
        if time.time() >= JoinToken.parse(text).expires:
            raise UsageError("the token has expired", code=TokenCode.EXPIRED)
        return join(settings, text, name)

    patch.setattr(bootstrap, "join_cluster", mutant)


def expiry_not_checked(patch: Patch) -> None:
    """The sponsor does not check the expiry."""
    state = TokenRecord.state
    patch.setattr(TokenRecord, "state", lambda record, _now: state(record, 0))


# -- detection ---------------------------------------------------------------------------------------------------------


def join_result(age: int, ahead: int) -> str:
    """Return the result code for a one-hour token used after `age` seconds, with the joiner's clock `ahead` of the sponsor's."""
    tokens, key = TokenStore(MemoryRecords()), NodeKeys.generate().join_public
    token = asyncio.run(tokens.create(["tcp://127.0.0.1:7947"], key, "c" * 32, role=Role.EDITOR, uses=1, ttl_seconds=HOUR, now=CREATED))

    async def sponsor(_token: JoinToken, request: JoinRequest, _timeout: float) -> JoinReply:
        await tokens.redeem(request.token_id, request.secret, request.actor, CREATED + age)
        return JoinReply(ok=True, code=JoinCode.OK, cluster=token.cluster, cluster_name="san")

    with TemporaryDirectory() as home, Patch.context() as patch:
        file = Path(home, "pathmesh.toml")
        file.write_text(f'[node]\nkeys_dir = "{home}/keys"\nstate_dir = "{home}/state"\n[gossip]\nlisten = "tcp://127.0.0.1:7946"\n')
        patch.setattr(bootstrap, "request_join", sponsor)
        patch.setattr(time, "time", lambda: float(CREATED + age + ahead))
        try:
            bootstrap.join_cluster(load_settings(file), token.text(), "n2")
        except UsageError as refusal:
            return refusal.code
        return JoinCode.OK


def wrong_clocks(seed: int) -> str:
    """Return the violation for this seed, or an empty string."""
    random = Random(seed)
    age, ahead = random.randrange(2 * HOUR), random.choice((-1, 1)) * random.choice((2 * HOUR, 400 * 24 * HOUR))
    actual, expected = join_result(age, ahead), JoinCode.OK if age < HOUR else TokenCode.EXPIRED
    return "" if actual == expected else f"{actual}: a token that is {age} s old, a joiner that is {ahead} s ahead"


MUTANTS: dict[str, tuple[Callable[[Patch], None], str]] = {
    "expiry checked by the joiner": (expiry_checked_by_joiner, TokenCode.EXPIRED),
    "expiry not checked": (expiry_not_checked, JoinCode.OK),
}
"""Each mutant with the wrong result that reveals it."""


def test_a_token_expires_by_the_clock_of_the_node_that_made_it() -> None:
    assert not [why for seed in range(1, SEEDS + 1) if (why := wrong_clocks(seed))]


@pytest.mark.parametrize("name", MUTANTS)
def test_skewed_clocks_kill_the_mutant(name: str, monkeypatch: Patch) -> None:
    plant, outcome = MUTANTS[name]
    with monkeypatch.context() as patch:
        plant(patch)
        killer = next((seed for seed in range(1, SEEDS + 1) if wrong_clocks(seed).startswith(outcome)), None)
    assert killer is not None, f"{name}: not found in {SEEDS} seeds"
    assert not wrong_clocks(killer), "the same seed holds without the bug"
