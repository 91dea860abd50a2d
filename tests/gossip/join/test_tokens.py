"""Join tokens: parsing of pasted text, and the sponsor's exact count of uses."""

import asyncio
import base64
import hashlib
import re
from collections.abc import Iterable, Mapping

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st
from zmq.utils import z85

from gossip.join.token_text import TokenCode
from gossip.join.tokens import (
    EXPIRED_RETENTION_SECONDS,
    TOKEN_RECORD_KIND,
    TOKENS_MAX,
    JoinToken,
    TokenRecord,
    TokenState,
    TokenStore,
    secret_hash,
)
from scripts.memory_records import MemoryRecords
from store.errors import UsageError
from store.replica.auth.members import Role

KEY = z85.encode(bytes(range(32))).decode()
ENDPOINTS = ("tcp://192.0.2.1:7947", "tcp://[2001:db8::1]:7947")
NOW = 1_700_000_000.5


def new_token(expires: int = 2_000_000_000) -> JoinToken:
    return JoinToken.create(ENDPOINTS, KEY, "san", expires)


FIXED = JoinToken.create(ENDPOINTS, KEY, "san", 2_000_000_000, random=lambda size: bytes(range(size)))
"""A token that is the same in every process, because test IDs are derived from it."""


def code_of(text: str) -> str:
    with pytest.raises(UsageError) as caught:
        JoinToken.parse(text)
    assert "\n" not in caught.value.message
    assert caught.value.hint
    return caught.value.code


def wrapped(payload: bytes) -> str:
    raw = len(payload).to_bytes(2, "big") + hashlib.sha256(payload).digest()[:4] + payload
    return "pmj1." + base64.urlsafe_b64encode(raw).rstrip(b"=").decode()


def test_a_token_round_trips_through_its_text() -> None:
    token = new_token()
    assert JoinToken.parse(token.text()) == token
    assert (token.endpoints, token.join_key, token.cluster, len(token.secret)) == (ENDPOINTS, KEY, "san", 32)
    assert token.text().startswith("pmj1.")
    assert repr(token.secret) not in repr(token)


def test_two_tokens_share_nothing_secret() -> None:
    one, two = new_token(), new_token()
    assert one.id != two.id
    assert one.secret != two.secret


BROKEN = "\r\n".join(re.findall(".{1,30}", FIXED.text()))


@pytest.mark.parametrize(
    "text",
    [
        f'"{FIXED.text()}"',
        f"`{FIXED.text()}`",
        f"'{FIXED.text()}'.",
        f"\u201e{FIXED.text()}\u201c,",
        f"<{FIXED.text()}>",
        f"**{FIXED.text()}**",
        f"Your token: {FIXED.text()}. ",
        f"pathmesh join {FIXED.text()}",
        f"\ufeff{FIXED.text()}\u200b\n",
        f"\u00a0{FIXED.text()}\u00a0",
        f"  {BROKEN}\r\n",
        BROKEN.replace("\r\n", "\n   "),
        BROKEN.replace("\r\n", " "),
        BROKEN.replace("\r\n", "=\r\n"),
        BROKEN.replace("\r\n", "\r\n> > "),
        BROKEN.replace("\r\n", " \\\n"),
        FIXED.text()[:3] + "\n" + FIXED.text()[3:],
    ],
)
def test_a_token_is_found_in_pasted_text(text: str) -> None:
    assert JoinToken.parse(text) == FIXED


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("", "empty"),
        ("hello", "does not begin with 'pmj1.'"),
        ("3fa9c1d2e0", "token ID"),
        (FIXED.text()[:-1], "the end of the join token is missing"),
        (FIXED.text()[:90] + "\u2026", "the end of the join token is missing"),
        (FIXED.text()[3:], "the beginning of the join token is missing"),
        (FIXED.text()[9:], "the beginning of the join token is missing"),
        (FIXED.text() + " n3", "followed by extra characters"),
        (FIXED.text() + " n", "followed by extra characters"),
        (FIXED.text().lower(), "all upper or all lower case"),
        (FIXED.text()[:80] + "\u2013" + FIXED.text()[81:], "'\u2013'"),
        ("pmj2." + FIXED.text()[5:], "has format pmj2"),
    ],
)
def test_an_invalid_token_is_reported_with_its_cause_and_never_shown(text: str, cause: str) -> None:
    with pytest.raises(UsageError) as caught:
        JoinToken.parse(text)
    assert cause in caught.value.message
    reported = caught.value.message + caught.value.hint
    assert not any(text[start : start + 12] in reported for start in range(6, len(text) - 12)), reported


@pytest.mark.anyio
async def test_the_expiry_error_names_the_clock_that_was_used() -> None:
    token_store = TokenStore(MemoryRecords())
    token = await create(token_store, ttl=10, now=1_699_999_990)
    with pytest.raises(UsageError) as caught:
        await token_store.check(token.id, token.secret, ALICE, 1_700_000_060)
    assert caught.value.message.endswith("until 2023-11-14T22:13:20Z, and the clock of the node that created it shows 2023-11-14T22:14:20Z")


def test_every_truncation_is_reported_as_such() -> None:
    text = new_token().text()
    for length in range(len("pmj1."), len(text)):
        assert code_of(text[:length]) == TokenCode.TRUNCATED


def test_a_mistyped_length_is_noticed():
    text = FIXED.text()
    assert code_of("pmj1.AA" + text[len("pmj1.AA") :]) == TokenCode.CHECKSUM


@given(st.data())
def test_every_mistyped_character_is_noticed(data: st.DataObject) -> None:
    text = FIXED.text()
    place = data.draw(st.integers(len("pmj1."), len(text) - 2))
    other = data.draw(st.sampled_from("ABCXYZabcxyz0189-_").filter(lambda character: character != text[place]))
    assert code_of(text[:place] + other + text[place + 1 :]) in (TokenCode.CHECKSUM, TokenCode.TRUNCATED)


@pytest.mark.parametrize(
    ("text", "code"),
    [
        ("", TokenCode.MALFORMED),
        ("hello", TokenCode.MALFORMED),
        ("pmj1", TokenCode.MALFORMED),
        ("pmj1.", TokenCode.TRUNCATED),
        ("pmj1.!!!!", TokenCode.TRUNCATED),
        ("pmj1.ä", TokenCode.MALFORMED),
        ("pmj1." + "A" * 5000, TokenCode.MALFORMED),
        ("pmj2." + FIXED.text()[5:], TokenCode.VERSION),
        ("pmj17.x", TokenCode.VERSION),
        ("PMJ1." + FIXED.text()[5:], TokenCode.MALFORMED),
        (FIXED.text() + "AAAA", TokenCode.CHECKSUM),
        (wrapped(b""), TokenCode.MALFORMED),
        (wrapped(b"\x91" * 2000), TokenCode.MALFORMED),
        (wrapped(msgspec.msgpack.encode({"a": 1})), TokenCode.MALFORMED),
        (wrapped(msgspec.msgpack.encode([list(ENDPOINTS), "~" * 40, FIXED.id, FIXED.secret, 1, "san"])), TokenCode.MALFORMED),
        (wrapped(msgspec.msgpack.encode([[], KEY, FIXED.id, FIXED.secret, 1, "san"])), TokenCode.MALFORMED),
        (wrapped(msgspec.msgpack.encode([list(ENDPOINTS), KEY, FIXED.id, b"short", 1, "san"])), TokenCode.MALFORMED),
        (wrapped(msgspec.msgpack.encode([["ipc:///etc/passwd"], KEY, FIXED.id, FIXED.secret, 1, "san"])), "bad-endpoint"),
    ],
)
def test_other_texts_get_distinct_error_codes(text: str, code: str) -> None:
    assert code_of(text) == code


def test_a_token_of_a_later_minor_version_is_read() -> None:
    fields = [*msgspec.msgpack.decode(msgspec.msgpack.encode(FIXED)), "a field of later"]
    assert JoinToken.parse(wrapped(msgspec.msgpack.encode(fields))) == FIXED


@given(st.text(max_size=200) | st.text(max_size=200).map(lambda text: "pmj1." + text) | st.binary(max_size=200).map(wrapped))
def test_parsing_raises_nothing_but_usage_errors(text: str) -> None:
    code_of(text)


@given(
    endpoints=st.lists(st.integers(1, 65535).map(lambda port: f"tcp://192.0.2.1:{port}"), min_size=1, max_size=8),
    cluster=st.text(max_size=64),
    expires=st.integers(0, 2**48),
)
def test_any_token_round_trips(endpoints: list[str], cluster: str, expires: int) -> None:
    try:
        cluster.encode()
    except UnicodeEncodeError:
        return
    token = JoinToken.create(endpoints, KEY, cluster, expires)
    assert JoinToken.parse(token.text()) == token


@pytest.mark.parametrize("endpoints", [[], ["tcp://*:7947"], ["tcp://0:0"], ["tcp://h:1"] * 9])
def test_a_token_without_a_usable_endpoint_is_not_created(endpoints: list[str]) -> None:
    with pytest.raises(UsageError) as caught:
        JoinToken.create(endpoints, KEY, "san", 1)
    assert caught.value.code == "bad-endpoint"


ALICE, BOB, CAROL = bytes(16), b"b" * 16, b"c" * 16


async def create(token_store: TokenStore, *, uses: int = 1, ttl: int = 3600, now: float = NOW) -> JoinToken:
    return await token_store.create(ENDPOINTS, KEY, "san", role=Role.EDITOR, uses=uses, ttl_seconds=ttl, now=now)


async def refused(token_store: TokenStore, token: JoinToken, actor: bytes = BOB, now: float = NOW, secret: bytes | None = None) -> str:
    codes = set()
    for method in (token_store.check, token_store.redeem):
        with pytest.raises(UsageError) as caught:
            await method(token.id, token.secret if secret is None else secret, actor, now)
        codes.add(caught.value.code)
    (code,) = codes
    return code


@pytest.mark.anyio
async def test_a_use_is_durable_before_it_is_granted_and_only_a_hash_is_stored() -> None:
    records = MemoryRecords()
    token = await create(TokenStore(records))
    (stored,) = (await records.load(TOKEN_RECORD_KIND)).values()
    assert token.secret not in stored
    assert secret_hash(token.secret) in stored
    granted = await TokenStore(records).redeem(token.id, token.secret, ALICE, NOW)
    assert (granted.role, granted.uses_left) == (Role.EDITOR, 0)
    assert await refused(TokenStore(records), token) == TokenCode.USED


@pytest.mark.anyio
async def test_a_use_whose_write_fails_is_not_granted() -> None:
    class Failing(MemoryRecords):
        broken = False

        async def change(self, kind: str, put: Mapping[str, bytes], delete: Iterable[str] = ()) -> None:
            if self.broken:
                raise OSError("disk full")
            await super().change(kind, put, delete)

    records = Failing()
    token_store = TokenStore(records)
    token = await create(token_store)
    records.broken = True
    with pytest.raises(OSError, match="disk full"):
        await token_store.redeem(token.id, token.secret, ALICE, NOW)
    records.broken = False
    assert (await token_store.redeem(token.id, token.secret, BOB, NOW)).uses_left == 0


@pytest.mark.anyio
async def test_the_count_is_exact_under_concurrency() -> None:
    class Slow(MemoryRecords):
        async def load(self, kind: str) -> dict[str, bytes]:
            await asyncio.sleep(0)
            return await super().load(kind)

        async def change(self, kind: str, put: Mapping[str, bytes], delete: Iterable[str] = ()) -> None:
            await asyncio.sleep(0)
            await super().change(kind, put, delete)

    token_store = TokenStore(Slow())
    token = await create(token_store, uses=3)
    outcomes = await asyncio.gather(
        *(token_store.redeem(token.id, token.secret, bytes([number]) * 16, NOW) for number in range(10)), return_exceptions=True
    )
    granted = [outcome for outcome in outcomes if isinstance(outcome, TokenRecord)]
    codes = [outcome.code for outcome in outcomes if isinstance(outcome, UsageError)]
    assert ([record.uses_left for record in granted], codes) == ([2, 1, 0], [TokenCode.USED] * 7)


@pytest.mark.anyio
async def test_one_node_asking_twice_is_one_use() -> None:
    token_store = TokenStore(MemoryRecords())
    token = await create(token_store, uses=2)
    for _ in range(3):
        assert (await token_store.redeem(token.id, token.secret, ALICE, NOW)).uses_left == 1
    assert (await token_store.redeem(token.id, token.secret, BOB, NOW)).uses_left == 0
    assert (await token_store.redeem(token.id, token.secret, ALICE, NOW)).uses_left == 0
    assert await refused(token_store, token, CAROL) == TokenCode.USED


@pytest.mark.anyio
async def test_checking_uses_nothing_up() -> None:
    token_store = TokenStore(MemoryRecords())
    token = await create(token_store)
    for _ in range(3):
        assert (await token_store.check(token.id, token.secret, ALICE, NOW)).uses_left == 1


@pytest.mark.anyio
async def test_unknown_expired_and_revoked_tokens_get_distinct_codes() -> None:
    token_store = TokenStore(MemoryRecords())
    token = await create(token_store, ttl=60)
    assert await refused(token_store, new_token()) == TokenCode.UNKNOWN
    assert await refused(token_store, token, secret=bytes(32)) == TokenCode.UNKNOWN
    assert await refused(token_store, token, now=token.expires) == TokenCode.EXPIRED
    await token_store.revoke(token.id, NOW)
    assert await refused(token_store, token) == TokenCode.REVOKED
    assert await refused(token_store, token, secret=bytes(32)) == TokenCode.UNKNOWN
    with pytest.raises(UsageError) as caught:
        await token_store.revoke("0123456789", NOW)
    assert caught.value.code == TokenCode.UNKNOWN


@pytest.mark.anyio
async def test_a_node_cannot_come_again_with_an_expired_or_revoked_token() -> None:
    token_store = TokenStore(MemoryRecords())
    token = await create(token_store)
    await token_store.redeem(token.id, token.secret, ALICE, NOW)
    assert await refused(token_store, token, ALICE, now=token.expires) == TokenCode.USED
    await token_store.revoke(token.id, NOW)
    assert await refused(token_store, token, ALICE) == TokenCode.REVOKED


@pytest.mark.anyio
async def test_the_list_shows_states_and_old_tokens_are_forgotten() -> None:
    records = MemoryRecords()
    token_store = TokenStore(records)
    short, long, used, revoked = [await create(token_store, ttl=ttl) for ttl in (10, 5000, 6000, 7000)]
    await token_store.redeem(used.id, used.secret, ALICE, NOW)
    await token_store.revoke(revoked.id, NOW)
    listed = await token_store.list(NOW + 20)
    assert [(record.id, record.state(NOW + 20)) for record in listed] == [
        (short.id, TokenState.EXPIRED),
        (long.id, TokenState.LIVE),
        (used.id, TokenState.USED),
        (revoked.id, TokenState.REVOKED),
    ]
    later = short.expires + EXPIRED_RETENTION_SECONDS
    assert await refused(token_store, short, now=later - 1) == TokenCode.EXPIRED
    assert await refused(token_store, short, now=later) == TokenCode.UNKNOWN
    assert short.id not in await records.load(TOKEN_RECORD_KIND)


@pytest.mark.anyio
async def test_the_store_is_bounded_until_old_tokens_are_forgotten() -> None:
    token_store = TokenStore(MemoryRecords())
    for _ in range(TOKENS_MAX):
        await create(token_store, ttl=10)
    with pytest.raises(UsageError) as caught:
        await create(token_store)
    assert caught.value.code == "too-many-tokens"
    await create(token_store, now=NOW + 11 + EXPIRED_RETENTION_SECONDS)


@pytest.mark.anyio
@pytest.mark.parametrize(
    ("uses", "ttl", "code"), [(0, 60, "bad-token-uses"), (2049, 60, "bad-token-uses"), (1, 0, "bad-token-ttl"), (1, 10**8, "bad-token-ttl")]
)
async def test_tokens_with_invalid_uses_or_lifetime_are_not_created(uses: int, ttl: int, code: str) -> None:
    with pytest.raises(UsageError) as caught:
        await create(TokenStore(MemoryRecords()), uses=uses, ttl=ttl)
    assert caught.value.code == code


@pytest.mark.anyio
async def test_a_damaged_record_is_no_token() -> None:
    records = MemoryRecords()
    token_store = TokenStore(records)
    token = await create(token_store)
    await records.change(TOKEN_RECORD_KIND, {token.id: b"\xc1damaged"})
    assert await refused(token_store, token) == TokenCode.UNKNOWN
    assert await token_store.list(NOW) == []
