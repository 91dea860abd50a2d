"""The events of causes that overlap, merge or fail again."""

from collections.abc import Collection

from agent.cluster.diagnosis.outages import Outage, Outages
from agent.cluster.events.cause_events import BEGAN, CHANGED, ENDED, SETTLE_SECONDS, CauseEvents
from agent.cluster.events.flap_damping import FLAP_CHANGES
from agent.cluster.events.open_outages import OpenOutages


def outage(name: str, nodes: str = "123", ports: str = "ab") -> Outage:
    links = frozenset((node, "h1", port) for node in nodes for port in ports)
    return Outage(name, name, name, (name,), len(links), 1, ("lun",), tuple(nodes), links)


FABRIC, PORT, HOST_1, HOST_2 = outage("fabric"), outage("port", ports="a"), outage("host-1", nodes="1"), outage("host-2", nodes="2")


class Log:
    def __init__(self) -> None:
        self._causes, self._now = CauseEvents(), 0.0

    def after(self, *causes: Outage, silent: Collection[str] = ()) -> list[tuple[str, str]]:
        """Return the events that are logged until these causes have settled."""
        events = []
        for _ in range(2):
            self._now += SETTLE_SECONDS
            events += self._causes.update(Outages(causes), lambda link: link[0] in silent, self._now)
        assert not self._causes.pending
        return [(kind, draft.fields["cause"]) for kind, draft in events]


def test_two_faults_that_share_a_link_have_their_own_events() -> None:
    log = Log()
    assert log.after(PORT, HOST_1) == [(BEGAN, "port"), (BEGAN, "host-1")]
    assert log.after(PORT) == [(ENDED, "host-1")]
    assert log.after(HOST_1, PORT) == [(BEGAN, "host-1")]
    assert log.after(HOST_1) == [(ENDED, "port")]
    assert log.after() == [(ENDED, "host-1")]


def test_an_outage_does_not_end_because_a_wider_one_contains_it() -> None:
    log = Log()
    log.after(HOST_1, HOST_2)
    assert log.after(FABRIC) == [(CHANGED, "fabric")]
    assert log.after() == [(ENDED, "fabric"), (ENDED, "host-2")]


def test_a_part_that_fails_again_after_an_incomplete_recovery_is_logged_until_it_flaps() -> None:
    log = Log()
    log.after(FABRIC)
    for repetition in range(FLAP_CHANGES + 2):
        assert log.after(HOST_1, HOST_2) == []
        assert log.after(FABRIC) == ([(CHANGED, "fabric")] if repetition < FLAP_CHANGES else [])
    assert log.after() == [(ENDED, "fabric")]


def test_a_node_that_was_unreachable_is_no_new_failure() -> None:
    log = Log()
    log.after(FABRIC)
    assert log.after(outage("fabric", nodes="12"), silent="3") == log.after(silent="123") == log.after(FABRIC) == []


def test_an_outage_that_has_spread_is_open_only_under_its_last_id() -> None:
    causes, history = CauseEvents(), []
    for step, current in enumerate([[HOST_1]] * 2 + [[FABRIC]] * 2 + [[]]):
        events = causes.update(Outages(current), lambda _: False, step * SETTLE_SECONDS)
        history += [{"kind": kind, **draft.fields} for kind, draft in events]
    assert [event["kind"] for event in history] == [BEGAN, CHANGED, ENDED]
    assert OpenOutages(history[:2]) and not OpenOutages(history)
