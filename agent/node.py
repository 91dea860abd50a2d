"""The `Node` container, which holds the components that the API and the background loops share."""

import asyncio
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from agent.access.logins import Logins
from agent.change_dispatcher import News
from agent.edits.history.log import History
from agent.edits.writer import Writer
from agent.events.alarms import Alarms
from agent.events.log import EventLog
from agent.events.producer import EventSources
from agent.loops.host import Host
from agent.membership.address import OwnAddress
from agent.membership.feature_level import Levels
from agent.membership.key_rotation import Rekeying
from agent.membership.leave import Departure
from agent.membership.members import Members
from agent.membership.removal import Endings
from agent.settings.file import Settings
from agent.statedir.node_identity import Birth
from agent.view.clock_skew import ClockSkew
from agent.view.cluster_view import Picture
from agent.view.single_flight import SharedAnswer
from gossip.runner import Runner
from store.codes.entry import Code

if TYPE_CHECKING:
    from agent.alerts.loop import Alerts


@dataclass(frozen=True, slots=True)
class Node:
    """The components of a running node. The daemon creates it once, and the API reads it."""

    settings: Settings
    birth: Birth
    runner: Runner
    picture: Picture
    writer: Writer
    host: Host
    members: Members
    alarms: Alarms
    departure: Departure
    levels: Levels
    skew: ClockSkew
    counters: Callable[[], Mapping[str, int]]
    """Returns the counters of the protocol and the transport."""
    history: History
    events: EventLog
    sources: EventSources
    logins: Logins
    endings: Endings
    keys: Rekeying
    address: OwnAddress
    news: News
    status: SharedAnswer = field(default_factory=SharedAnswer)
    metrics: SharedAnswer = field(default_factory=SharedAnswer)
    searching: asyncio.Lock = field(default_factory=asyncio.Lock)
    """Serializes searches, because every busy thread makes the event loop wait longer for the GIL."""
    unserved: dict[Code, str] = field(default_factory=dict)
    """The reasons why configured ports are not being served, by code."""
    alerts: "Alerts | None" = None
    """None if no alert destination is configured."""
