"""The lookup of host names: the order of the addresses, and name servers that fail or hang."""

import pytest

from gossip.wire.addresses import TcpEndpoint
from gossip.wire.resolver import Resolver
from tests.support.name_server import NameServer

pytestmark = pytest.mark.anyio
NAME = TcpEndpoint("n2.example", 7946)
FIRST = TcpEndpoint("127.0.0.1", 7946)
SECOND = TcpEndpoint("127.0.0.2", 7946)


async def test_the_last_working_address_comes_first_while_the_name_has_it(monkeypatch):
    names = NameServer(monkeypatch, {NAME.host: [FIRST.host, SECOND.host, FIRST.host]})
    resolver = Resolver(NAME)
    assert await resolver.addresses(10) == [FIRST, SECOND]
    resolver.last_working = SECOND
    assert await resolver.addresses(10) == [SECOND, FIRST]
    names.addresses[NAME.host] = [FIRST.host]
    assert await resolver.addresses(10) == [FIRST]


async def test_a_failed_lookup_gives_only_an_address_that_has_worked(monkeypatch):
    NameServer(monkeypatch, {})
    resolver = Resolver(NAME)
    assert await resolver.addresses(10) == []
    resolver.last_working = SECOND
    assert (await resolver.addresses(10), resolver.error) == ([SECOND], "Name or service not known")
    assert await Resolver(FIRST).addresses(10) == [FIRST]


async def test_a_hanging_lookup_occupies_one_daemon_thread_and_its_late_answer_is_used(monkeypatch):
    names = NameServer(monkeypatch, {NAME.host: [FIRST.host]})
    names.answering.clear()
    resolver = Resolver(NAME)
    resolver.last_working = SECOND
    for _ in range(3):
        assert (await resolver.addresses(0.01), resolver.error) == ([SECOND], "no answer in time")
    names.answering.set()
    assert (await resolver.addresses(10), resolver.error) == ([FIRST], "")
    assert [thread.daemon for thread in names.lookups] == [True]
