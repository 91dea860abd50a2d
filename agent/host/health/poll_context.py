"""The inputs of a health poll that come from the rest of the agent: the configuration, the peers, the tasks and the users of maps."""

import time
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import cache
from typing import Protocol

import msgspec

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.config_view import ConfigView
from agent.cluster.view.expiry.timers import boot_id
from agent.host.health.peer_path_counts import PeerPathCounts
from agent.host.shared_state import HostState
from agent.host.storage.proxmox_luns import Monitored
from apply.config.expected_nodes import ProxmoxUsers, storage_nodes
from apply.config.model import Model
from apply.health.baseline import Acceptance
from apply.health.collect import parse_acceptance
from apply.health.maps.disk_risks import read_disk_acceptances
from apply.health.maps.inputs import MapUsage, PollContext
from apply.health.nvme.standby import standby_subsystems
from gossip.engine import Engine
from store.health.cells import Cell
from store.health.matrix import Freshness
from store.replica.audit_user import audit_user_of
from store.replica.clocks import parse_dot

SILENT_PEER_SECONDS = 600.0
"""How long a silent peer's paths are still compared. Its restart must not shift the majority, but the SAN may change in a long absence."""


class UsageSource(Protocol):
    """The source of the maps' users. `StorageLoop` implements it."""

    @property
    def uses(self) -> Mapping[str, tuple[str, ...]]: ...

    @property
    def map_usage(self) -> MapUsage: ...

    @property
    def namespace_usage(self) -> MapUsage: ...

    def request_scan(self) -> None: ...

    def on_device(self, kernel: str | None) -> None: ...

    def on_listening(self, is_listening: bool) -> None: ...


class PollContextBuilder:
    """The source of each poll's `PollContext`. `monitored()` returns the LUNs to check, as in `PollLoop`."""

    def __init__(
        self, state: HostState, view: ClusterView, engine: Engine, usage: UsageSource, monitored: Callable[[], Monitored] | None
    ) -> None:
        self._state = state
        self._view = view
        self._engine = engine
        self._usage = usage
        self._monitored = monitored or (lambda: Monitored(view.host_config.model, view.host_config.expected))
        self._peer_path_counts = PeerPathCounts()
        self._allowed_since: dict[str, float] = {}
        self._allowed_model: Model | None = None

    def build(self, last_cells: Sequence[Cell], *, learning: bool, has_outside_paths: bool) -> PollContext:
        """Return the context of the poll that follows the one with `last_cells`."""
        config, tasks = self._view.host_config, self._state.tasks
        model, expected = self._monitored()
        self._track_allow_list(model)
        direct = self._view.direct_disks(self._state.name).disks if has_outside_paths else ()
        return PollContext(
            node=self._state.name,
            model=model,
            expected=expected,
            outcome=self._state.outcome,
            acceptances=self._acceptances(config) if config.acks else {},
            allowed_since=self._allowed_since,
            peer_sizes=self._peer_path_counts.update({name: self._view.maps(name) for name in self._peers()}, config.expected),
            peer_priorities=self._peer_path_counts.priorities,
            learning=learning,
            flap_failures=self._state.settings.flap_failures,
            disk_acceptances=read_disk_acceptances(config.acks),
            monitor=self._state.settings.monitor_only,
            usage=self._usage.map_usage,
            namespace_usage=self._usage.namespace_usage,
            needed=needed_luns(self._state.name, config.model, self._view.proxmox.users, self._usage.uses),
            boot=boot_id(),
            planned_paths=self._view.san_outages.planned_paths(self._state.name, last_cells),
            retiring=tasks.retiring,
            retired=tasks.retired,
            rescanning=tasks.rescanning,
            resizing=tasks.resizing,
            used_directly=frozenset(disk.dev for disk in direct),
            standby=standby_subsystems(config.acks),
        )

    def _peers(self) -> frozenset[str]:
        """Return the peers to compare path counts with: those that report or have just fallen silent, and are not in maintenance."""
        counting = {name for name, freshness in self._view.freshness_by_node().items() if self._has_recent_report(name, freshness)}
        return frozenset(counting).difference(self._view.maintenance(), [self._state.name])

    def _has_recent_report(self, node: str, freshness: Freshness) -> bool:
        if freshness is Freshness.FRESH:
            return True
        age = self._view.age_seconds(node)
        return freshness is not Freshness.LEFT and age is not None and age < SILENT_PEER_SECONDS

    def _track_allow_list(self, model: Model) -> None:
        """Track when each LUN entered the allow-list. LUNs that were listed at startup count as listed long ago."""
        if model is self._allowed_model:
            return
        allowed, self._allowed_model = model.enabled_wwids, model
        if self._allowed_since.keys() != allowed:
            now = time.time() if self._state.polled.is_set() else 0.0
            self._allowed_since = {wwid: self._allowed_since.get(wwid, now) for wwid in allowed}

    def _acceptances(self, config: ConfigView) -> dict[str, Acceptance]:
        """Return this node's acceptances with local expiry times. One without `since` has no duration, and expires as written."""
        prefix, acceptances = f"ack/{self._state.name}/", {}
        person = cache(lambda dot: audit_user_of(self._engine.replica.signed(parse_dot(dot))))  # one edit may accept a thousand LUNs
        for key, (dot, options) in config.acks.items():
            if key.startswith(prefix):
                acceptance = msgspec.structs.replace(parse_acceptance(options, dot), person=person(dot) or msgspec.UNSET)
                if (period := self._view.expiry_timers.local_period(key, options)) is not None:
                    acceptance = msgspec.structs.replace(acceptance, expires=period.expires)
                acceptances[key.removeprefix(prefix)] = acceptance
        return acceptances


def needed_luns(node: str, model: Model, proxmox: ProxmoxUsers, uses: Mapping[str, Collection[str]]) -> frozenset[str]:
    """Return the WWIDs of the LUNs behind this node's storages, including those of Proxmox VE. `uses` are the maps' users by WWID.

    The disappearance of such a LUN is never a clean detach, even if it is not configured.
    """
    needed = {wwid for wwid, storages in proxmox.items() if any(node in nodes.reporting for nodes in storages.values())}
    groups = set()
    for storage in model.storages.values():
        if storage.enabled and storage_nodes(storage, model, (node,)):
            needed.update(storage.wwids or (), storage.base[1:] if storage.base else ())
            if "vgname" in storage.options:
                groups.add(f"pv:{storage.options['vgname']}")
    if groups:
        needed.update(wwid for wwid, map_uses in uses.items() if not groups.isdisjoint(map_uses))
    return frozenset(needed)
