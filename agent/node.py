"""The `Node` container, which holds the components that the API and the background loops share."""

import asyncio
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from agent.base.access.logins import Logins
from agent.base.change_dispatcher import ChangeDispatcher
from agent.base.crash_counter import CrashCounter
from agent.base.settings.advertised import OwnAddress
from agent.base.settings.schema import Settings
from agent.base.statedir.node_identity import NodeIdentity
from agent.cluster.events.alarms import Alarms
from agent.cluster.events.log import EventLog
from agent.cluster.events.producer import EventProducer
from agent.cluster.problems.collector import Problems
from agent.cluster.view.clock_skew import ClockSkew
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.single_flight import SingleFlight
from agent.edits.history.log import EditHistory
from agent.edits.writer import EditWriter
from agent.features.incidents.recorder import IncidentRecorder
from agent.features.membership.address import AddressUpdater
from agent.features.membership.feature_level import FeatureLevels
from agent.features.membership.key_rotation import KeyRotation
from agent.features.membership.leave import Departure
from agent.features.membership.members import MemberAdmin
from agent.features.membership.removal import MemberRemoval
from agent.host.loops import Host
from gossip.runner import Runner
from store.codes.entry import Code
from store.database.pending_calls import PendingCalls

if TYPE_CHECKING:
    from agent.features.alerts.loop import Alerts  # it is loaded only if a destination is configured


@dataclass(frozen=True, slots=True, kw_only=True)
class Node:
    """The components of a running node. The daemon creates it once, and the API reads it."""

    settings: Settings
    identity: NodeIdentity
    runner: Runner
    view: ClusterView
    problems: Problems
    writer: EditWriter
    host: Host
    members: MemberAdmin
    alarms: Alarms
    departure: Departure
    feature_levels: FeatureLevels
    clock_skew: ClockSkew
    counters: Callable[[], Mapping[str, int]]
    """Returns the counters of the protocol and the transport."""
    history: EditHistory
    events: EventLog
    event_producer: EventProducer
    incidents: IncidentRecorder
    logins: Logins
    removals: MemberRemoval
    key_rotation: KeyRotation
    own_address: OwnAddress
    address: AddressUpdater
    dispatcher: ChangeDispatcher
    crashes: CrashCounter
    disk_calls: PendingCalls
    status_response: SingleFlight = field(default_factory=SingleFlight)
    grouped_status_response: SingleFlight = field(default_factory=SingleFlight)
    metrics_response: SingleFlight = field(default_factory=SingleFlight)
    search_lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    """Serializes searches, because every busy thread makes the event loop wait longer for the GIL."""
    port_errors: dict[Code, str] = field(default_factory=dict)
    """The reasons why configured ports are not being served, by code."""
    alerts: "Alerts | None" = None
    """None if no alert destination is configured."""
