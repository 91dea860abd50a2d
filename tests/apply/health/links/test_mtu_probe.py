"""The states of the MTU probe, on a fake network."""

import errno

import pytest

from apply.health.links.mtu_probe import MtuProbe
from apply.health.links.sessions import RoutedSession
from apply.host.kernel.iscsi import Connection
from apply.host.network.ping import PingTarget, Round
from apply.host.network.tcp_info import TcpInfo

pytestmark = pytest.mark.anyio
LARGE, SMALL, SILENT = Round(large=True), Round(small=True), Round()
CONNECTION = Connection("10.0.1.20", 3260, "10.0.1.11", 40000, "eth1")
JUMBO = RoutedSession(1, "10.0.1.10:3260", CONNECTION, True, "eth1", 9000, TcpInfo(9000, 0, 0))
RECONNECTED = JUMBO._replace(connection=CONNECTION._replace(local_port=40001))
DISCONNECTED = RoutedSession(1, JUMBO.portal, None)
STANDARD = JUMBO._replace(tcp=TcpInfo(1500, 0, 0))


class Network:
    def __init__(self, *answers, enabled=True):
        self.answers, self.targets = answers, []
        self.probe = MtuProbe(self.pings, enabled=enabled)

    async def pings(self, target, rounds):
        self.targets.append(target)
        for answer in (self.answers * rounds)[:rounds]:
            if isinstance(answer, OSError):
                raise answer
            yield answer

    async def outcome(self, *sessions, now=0, requested=False):
        (link,) = await self.probe.update(sessions, now, requested=requested)
        assert link.outcome or link.unchecked
        return link.outcome


@pytest.mark.parametrize(
    ("answers", "outcome"),
    [
        ([LARGE], "passed"),
        ([SMALL, SMALL, LARGE], "passed"),
        ([SMALL], "failed"),
        ([SILENT, SMALL, SMALL, SMALL], "failed"),
        ([SMALL, SMALL, SILENT, SILENT], ""),
        ([SILENT], ""),
        ([PermissionError()], ""),
        ([SMALL, OSError(errno.EMSGSIZE, "Message too long")], ""),
    ],
)
async def test_a_failure_needs_three_rounds_that_answer_only_the_small_ping(answers, outcome):
    assert await Network(*answers).outcome(JUMBO) == outcome


@pytest.mark.parametrize(("session", "outcome"), [(JUMBO, "passed"), (STANDARD, "standard")])
async def test_a_failure_lasts_until_it_is_disproved(session, outcome):
    network = Network(SMALL)
    for state in (JUMBO, DISCONNECTED, RECONNECTED, JUMBO._replace(tcp=None)):
        assert await network.outcome(state) == "failed"
        network.answers = [SILENT]
    network.answers = [LARGE]
    assert await network.outcome(session) == outcome
    assert await network.probe.update([], 0, requested=False) == []


async def test_only_the_peer_is_probed_and_only_when_it_is_due():
    network, busy = Network(LARGE), JUMBO._replace(tcp=TcpInfo(9000, 1, 500))
    steps = [(JUMBO, 0, False, 1), (busy, 599, False, 1), (busy, 600, False, 2), (busy, 601, True, 3), (RECONNECTED, 602, False, 4)]
    for session, now, requested, probes in steps:
        await network.outcome(session, session._replace(number=2), now=now, requested=requested)
        assert network.targets == probes * [PingTarget("10.0.1.11", "10.0.1.20", "eth1", 9000)]


@pytest.mark.parametrize(
    ("session", "enabled", "outcome"),
    [(STANDARD, True, "standard"), (JUMBO, False, ""), (DISCONNECTED, True, ""), (JUMBO._replace(is_software=False), True, "")],
)
async def test_nothing_is_sent(session, enabled, outcome):
    network = Network(LARGE, enabled=enabled)
    assert (await network.outcome(session, requested=True), network.targets) == (outcome, [])
