"""Repair of individual maps after a `reconfigure`. Pending repairs are stored, and carried out as soon as that is safe.

There are three repairs. Each is made once, and never on a map that is suspended, has no usable path or has a stale one:

- A map that Pathmesh's `reconfigure` rebuilt without some paths is reloaded when they are back. This includes unmanaged maps.
- A map that Pathmesh renamed is reloaded, on multipath-tools up to 0.9.4.
- A configured LUN, or a map whose kept value is released, stops queueing if nothing configures queueing any more.

A reload waits while it could make LVM activate another node's volume (`apply.volumes.activation.guard`).
The first repair is skipped if an admin or another program has changed the map in the meantime. The last one is made with the next apply
that writes a change. `apply.reconcile.maps.repair_rules` explains why multipathd needs them.
"""

from collections.abc import Collection, Iterable, Mapping

import msgspec

from apply.files.main_file import MainFile
from apply.files.render import OVERRIDES_DROP_IN
from apply.health.classify import is_usable
from apply.health.observation import NOT_OBSERVED, MapView, observe_maps
from apply.host.path_facts import PathFacts
from apply.memo import PerKeyCache
from apply.multipathd.control import DaemonControl
from apply.multipathd.topology import DaemonSnapshot
from apply.reconcile.journal_store import decode_record
from apply.reconcile.maps import repair_rules
from apply.reconcile.maps.activation import outage_notes
from apply.reconcile.maps.disabled_queueing import queueing_settings
from apply.reconcile.maps.drift import find_drift, has_stale_queueing, selector_drift
from apply.reconcile.maps.reconfigure_guard import MapGuard
from apply.reconcile.maps.repair_rules import PendingRepair, RepairAction
from apply.reconcile.plan import Plan
from apply.volumes.names.model import Blocker
from store.codes.finding import Finding, finding
from store.codes.host import RECONFIGURE_FAILED
from store.codes.maps import MAP_DIFFERS
from store.document import changed_keys
from store.errors import PathmeshError
from store.kv import Records
from store.shell import in_sentence, shell_command
from store.threads import run_in_thread

REPAIRS_KIND = "apply.maps"
RENAME_RELOADS_SINCE = (0, 9, 5)
"""The first release in which the table of a renamed map follows the configuration immediately."""
_GROUPING = (
    "path_grouping_policy",
    "prio",
    "prio_args",
    "detect_prio",
    "detect_pgpolicy",
    "detect_pgpolicy_use_tpg",
    "marginal_pathgroups",
)


class MapRepairer:
    """Tracks and performs the pending map repairs of one host. `facts` identify paths more precisely than the daemon does."""

    def __init__(self, daemon: DaemonControl, records: Records, facts: PathFacts, guard: MapGuard) -> None:
        self._guard = guard
        self._daemon = daemon
        self._records = records
        self._facts = facts
        self._observed = NOT_OBSERVED
        self._in_order_cache = PerKeyCache(_is_in_order)
        self._pending: dict[str, PendingRepair] | None = None
        self._before: Mapping[str, MapView] | None = None
        """The maps before the `reconfigure`. Cleared once they have been compared with the result."""
        self._waiting: frozenset[str] = frozenset()
        """The LUNs that have drifted or lack their settings, until a path is back."""

    @property
    def awaiting_paths(self) -> frozenset[str]:
        """The WWIDs of the maps that need attention as soon as all their paths are usable."""
        return self._waiting.union(wwid for wwid, repair in (self._pending or {}).items() if not repair.is_abandoned)

    async def record_tables(self, plan: Plan) -> None:
        """Durably record the map tables that the upcoming `reconfigure` may degrade."""
        pending = await self._load()
        views = await self._views(plan.snapshot)
        self._before = self._before or views
        in_order = self._in_order_cache(views)
        degraded = {wwid: views[wwid] for wwid, fine in in_order.items() if not fine}
        await self._store(repair_rules.before_reconfigure(pending, degraded, _regrouped(plan, degraded)))

    async def repair(self, plan: Plan) -> tuple[list[Finding], frozenset[str]]:
        """Perform the due repairs. Return notes about the configured maps that still drift, and their WWIDs.

        The daemon is queried only if a repair is pending, or if no snapshot since the last `reconfigure` has shown all maps in
        order. A failure here does not fail the apply and is retried later.
        """
        if plan.live is None:
            return [], frozenset()
        try:
            pending, live = await self._load(), self._daemon.last or plan.live
            if self._before is not None and not (pending or plan.force) and await self._is_unharmed(plan.live, live):
                self._before = None
            if pending or self._before is not None or plan.force:
                live = await self._daemon.read()
                uncompared = any(entry.before is not None and entry.left is None for entry in pending.values())
                if self._before is not None or plan.force or uncompared:
                    await self._compare(plan, live)
                live = await self._run_due_repairs(live)
        except PathmeshError:
            live = self._daemon.last or plan.live
        drift = find_drift(plan.main_in_effect, live)
        drift.update({wwid: {"table": cause} for wwid, cause in self._abandoned_repairs(live).items()})
        self._waiting = frozenset(wwid for wwid in drift if not is_usable(live.maps[wwid]))  # a returning path may end the drift
        self._waiting = self._waiting.union(await self._guard.rejected())
        risks = await self._guard.activation.risks(drift)
        notes = [_drift_note(wwid, live.names[wwid], differences, risks.get(wwid)) for wwid, differences in sorted(drift.items())]
        return [*notes, *await outage_notes(self._guard.activation, live)], frozenset(drift)

    def rejected_selectors(self) -> list[Finding]:
        """Return an error for each renamed map that cannot be reloaded with its new path selector. Call this after `repair`.

        Without a rename, or in a newer release, such a map disappears in the `reconfigure`, and the apply is rolled back.
        """
        live = self._daemon.last
        if live is None:
            return []
        errors = []
        for wwid, repair in sorted((self._pending or {}).items()):
            mpath = live.maps.get(wwid)
            if mpath is None or not (repair.lags and repair.refused):
                continue
            if difference := selector_drift(live.loaded_settings(wwid).get("path_selector", ""), mpath):
                message = f"map {mpath.name} cannot be reloaded, so its {difference}. After a reboot, the LUN may get no map"
                hint = "If `dmesg` reports an unknown path selector, choose another one"
                errors.append(Finding(RECONFIGURE_FAILED, message, hint, ids=(wwid,)))
        return errors

    async def _is_unharmed(self, first: DaemonSnapshot, live: DaemonSnapshot) -> bool:
        """Return whether `live` is certainly from after the `reconfigure`, and shows every map in order and under its old name."""
        if self._daemon.reconfigure_sent or live.config == first.config:  # the daemon may have been idle because it had not begun
            return False
        before, views = self._before or {}, await self._views(live)
        named = all(
            wwid in before and wwid in views and before[wwid].map.name == views[wwid].map.name for wwid in changed_keys(before, views)
        )
        return named and all(self._in_order_cache(views).values())

    async def _compare(self, plan: Plan, live: DaemonSnapshot) -> None:
        """Compare the maps before and after the `reconfigure`, and record the repairs that they need."""
        pending, before, views = await self._load(), self._before or {}, await self._views(live)
        both = changed_keys(before, views) & before.keys() & views.keys()
        renamed = {wwid for wwid in both if wwid in plan.names and live.names[wwid] != before[wwid].map.name}
        if renamed and (await self._daemon.version() or (0, 0, 0)) >= RENAME_RELOADS_SINCE:
            renamed.clear()
        changed, in_order = {}, self._in_order_cache(views)
        for wwid in live.maps:
            if in_order[wwid] and wwid not in pending and wwid not in renamed:
                continue
            view, previous = views[wwid], pending.get(wwid, PendingRepair())
            reconfigured = before or (previous.before is not None and previous.left is None)  # False if a forced apply wrote nothing
            repair = repair_rules.after_reconfigure(previous, before.get(wwid), view) if reconfigured else previous
            if wwid in renamed:
                repair = PendingRepair(lags=True)
            is_ours = wwid in plan.target.allow_list or wwid in plan.host.kept_values
            if is_ours and has_stale_queueing(view.map) and not _is_meant_to_queue(plan, live, wwid):
                repair = msgspec.structs.replace(repair, ends_queueing=True)
            changed[wwid] = repair
        await self._store(changed)
        self._before = None

    async def _run_due_repairs(self, live: DaemonSnapshot) -> DaemonSnapshot:
        """Perform the repairs that are due, and return the resulting daemon snapshot."""
        pending = await self._load()
        views = await self._views(live) if pending else {}
        due = {
            wwid: repair_rules.next_repair_action(repair, views.get(wwid))
            for wwid, repair in pending.items()
            if wwid not in live.topology.unreadable
        }
        if RepairAction.LOAD in due.values():
            stale = await self._guard.maps_with_stale_paths(await self._guard.snapshot())
            due = {wwid: step for wwid, step in due.items() if wwid not in stale}
            activating = await self._guard.activation.of_maps({wwid for wwid, step in due.items() if step is RepairAction.LOAD})
            due = {wwid: step for wwid, step in due.items() if wwid not in activating}
        await self._store({wwid: PendingRepair() for wwid, step in due.items() if step is RepairAction.FORGET})
        loaded = [wwid for wwid, step in due.items() if step is RepairAction.LOAD and await self._daemon.reload_map(live.names[wwid])]
        ended = [
            wwid for wwid, step in due.items() if step is RepairAction.END_QUEUEING and await self._daemon.end_queueing(live.names[wwid])
        ]
        refused = {wwid for wwid, step in due.items() if step in (RepairAction.LOAD, RepairAction.END_QUEUEING)}.difference(loaded, ended)
        await self._store({wwid: msgspec.structs.replace(pending[wwid], refused=pending[wwid].refused + 1) for wwid in refused})
        if not loaded and not ended:
            return live
        disabled = [wwid for wwid in loaded if live.maps[wwid].queueing == "off"]
        live = await self._daemon.read()
        # `reload map` undoes an admin's `disablequeueing` too. These maps had a working path, so their retries had not run out.
        if undone := [wwid for wwid in disabled if wwid in live.maps and live.maps[wwid].queueing not in ("off", "-")]:
            for wwid in undone:
                await self._daemon.disable_queueing(live.names[wwid])
            live = await self._daemon.read()
        views = await self._views(live)
        changed = {wwid: repair_rules.after_load(pending[wwid], views.get(wwid)) or PendingRepair() for wwid in loaded}
        changed.update({wwid: msgspec.structs.replace(pending[wwid], ends_queueing=False) for wwid in ended})
        await self._store(changed)
        return live

    def _abandoned_repairs(self, live: DaemonSnapshot) -> dict[str, str]:
        """Return a message for each map whose repair was abandoned."""
        given_up = {wwid: repair for wwid, repair in (self._pending or {}).items() if repair.is_abandoned and wwid in live.names}
        return {
            wwid: "multipathd refuses to reload the map (see `journalctl -u multipathd` for the cause)"
            if repair.refused
            else "its path groups changed when the configuration was loaded, and reloading the map did not restore them"
            for wwid, repair in given_up.items()
        }

    async def _views(self, live: DaemonSnapshot) -> Mapping[str, MapView]:
        expected = {wwid: repair.before.paths for wwid, repair in (self._pending or {}).items() if repair.before is not None}
        self._observed = await run_in_thread(
            observe_maps, live.topology, live.lun_paths, self._facts, {}, {}, 0.0, expected, self._observed
        )
        return self._observed.maps

    async def _load(self) -> dict[str, PendingRepair]:
        if self._pending is None:
            stored = await self._records.load(REPAIRS_KIND)
            self._pending = {wwid: repair for wwid, data in stored.items() if (repair := decode_record(data, PendingRepair)) is not None}
        return self._pending

    async def _store(self, changed: Mapping[str, PendingRepair]) -> None:
        """Persist the changed repairs. The record of a map that needs no more repair is deleted."""
        pending = await self._load()
        updates = {wwid: repair for wwid, repair in changed.items() if pending.get(wwid, PendingRepair()) != repair}
        if not updates:
            return
        put = {wwid: msgspec.msgpack.encode(repair) for wwid, repair in updates.items() if repair != PendingRepair()}
        await self._records.change(REPAIRS_KIND, put, updates.keys() - put.keys())
        self._pending = {wwid: repair for wwid, repair in {**pending, **updates}.items() if repair != PendingRepair()}


def _is_meant_to_queue(plan: Plan, live: DaemonSnapshot, wwid: str) -> bool:
    """Return whether the configuration lets a map queue. multipathd forgets that for a map whose new table the kernel has rejected."""
    own = plan.target.rendered.main.luns.get(wwid, {}).get("no_path_retry")
    setting = own or queueing_settings(live.config, {wwid: live.maps[wwid].device})[wwid]
    return setting == "queue" or (setting.isdecimal() and int(setting) > 0)


def _drift_note(wwid: str, name: str, differences: Mapping[str, str], risk: Blocker | None) -> Finding:
    command = shell_command("multipathd", "reload", "map", name)
    hint = (
        f"When all paths work, run `{command}` <place:on that node>. If the queueing still differs, run `pathmesh apply --now` "
        "there. If the kernel rejects the map's settings, `dmesg` shows why"
    )
    if "path_grouping_policy" in differences:
        hint += ". If the groups stay, multipathd has detected ALUA and ignores the policy, so unset that option"
    if risk is not None:
        hint = f"After a reload, {in_sentence(risk.reason)}, so prevent that first. {risk.step}. {hint}"
    if differences.keys() == {"queue_mode"}:
        hint = "A reload does not change that. The map gets the new mode when the node next boots. To keep the old one, unset the feature"
    return finding(MAP_DIFFERS, "map {map}: {differences}", hint, ids=(wwid,), map=name, differences="; ".join(differences.values()))


def _is_in_order(view: MapView) -> bool:
    return repair_rules.all_paths_usable(view) and not has_stale_queueing(view.map)


def _regrouped(plan: Plan, wwids: Iterable[str]) -> Collection[str]:
    """Return the maps for which the new files change the path grouping rule."""
    if OVERRIDES_DROP_IN in (*plan.changes.install, *plan.changes.remove):
        return list(wwids)
    before, after = plan.host.saved_main, plan.target.rendered.main
    return [wwid for wwid in wwids if _grouping(before, wwid) != _grouping(after, wwid)]


def _grouping(main: MainFile, wwid: str) -> list[str | None]:
    values = main.options_of(wwid)
    return [values.get(keyword) for keyword in _GROUPING]
