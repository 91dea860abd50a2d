"""The listeners for the engine's changes, in the order in which they are called."""

import dataclasses

from agent.base.statedir.health_writeback import HealthWriteback
from agent.base.statedir.watermark import WatermarkFile
from agent.node import Node
from gossip.events import Publish
from store.kv import Records
from store.replica.auth.members import MEMBER_PREFIX


def subscribe(node: Node, health_writeback: HealthWriteback, watermark: WatermarkFile) -> None:
    """Register the listeners for the engine's changes."""

    def update_watermark(change: Publish) -> None:
        replica = node.runner.engine.replica
        if change.settled:
            watermark.mark_caught_up(replica.registers.clock, replica.was_admitted)
        if change.settled or any(key.startswith(MEMBER_PREFIX) for key in change.keys):
            watermark.update_members(replica.registry.active)

    node.dispatcher.immediate += [node.view.on_change, lambda _: node.events.wake_followers()]
    listeners = (node.host, health_writeback, node.clock_skew, node.departure, node.address, node.event_producer)
    node.dispatcher.deferred += [*(listener.on_change for listener in listeners), update_watermark]


async def with_alerts(node: Node, records: Records) -> Node:
    """Open the alerts, register them as the last listener, and return a node that has them."""
    from agent.features.alerts.loop import Alerts  # imported lazily, because it loads mail and HTTP clients

    alerts = Alerts(
        node.settings.alerts,
        node.identity,
        problems=node.problems,
        engine=node.runner.engine,
        records=records,
        clock_offsets=node.clock_skew.offsets,
        publish=node.host.set_extra_health,
    )
    await alerts.open()
    node.dispatcher.deferred.append(alerts.on_change)
    return dataclasses.replace(node, alerts=alerts)
