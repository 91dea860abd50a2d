"""The reader for the checks that the nodes agree."""

from collections import defaultdict
from collections.abc import Mapping

from agent.host.readers.source import AuditHost, Source
from apply.cells.audit.peers import QUEUEING_DISABLED, MapSettings, PeerFacts
from apply.health.maps.same_disk import array_name
from apply.multipathd.topology import DaemonSnapshot, Map, sanitize
from apply.syntax.effective_value import array_settings, effective_lun_settings
from store.threads import run_in_thread

_DEFAULTS = {"failback": "manual", "fast_io_fail_tmo": "5", "dev_loss_tmo": ""}
"""The keywords that are read from the configuration, with their defaults. Without `dev_loss_tmo`, the driver or the queueing decides."""


class PeerReader:
    """The reader of the settings that multipathd has in effect."""

    def __init__(self, host: AuditHost) -> None:
        self._host = host

    async def read(self, requested: bool) -> PeerFacts:
        return await run_in_thread(peer_facts, await self._host.snapshot())


def peer_facts(snapshot: DaemonSnapshot) -> PeerFacts:
    """Return the settings of all maps. A map without paths is omitted, because its array is unknown."""
    by_model: dict[tuple[str, str], list[Map]] = defaultdict(list)
    for mpath in snapshot.maps.values():
        if any(mpath.device):
            by_model[mpath.device].append(mpath)
    config, sections = snapshot.config, snapshot.config.luns()
    entries = []
    prefixes: set[str] = set()
    for (vendor, product), maps in sorted(by_model.items()):
        revisions = {mpath.revision for mpath in maps}
        inherited = {rev: effective_lun_settings(config, array_settings(config, vendor, product, rev), {}) for rev in revisions}
        prefixes.update(sanitize(settings.get("alias_prefix", "mpath")) for settings in inherited.values())
        groups = defaultdict(list)
        for mpath in maps:
            configured = {**inherited[mpath.revision], **sections.get(mpath.uuid, {})}
            groups[tuple(_values(mpath, configured).items()), _ignores_alua(mpath, configured)].append(sanitize(mpath.uuid))
        largest_first = sorted(groups.items(), key=lambda group: (-len(group[1]), group[0]))
        for rank, ((values, ignores_alua), luns) in enumerate(largest_first):
            listed, unset = sorted(luns) if rank else [], sorted(_DEFAULTS.keys() - dict(values).keys())
            entries.append(MapSettings(array_name(vendor), array_name(product), dict(values), ignores_alua, listed, unset))
    return PeerFacts(entries, sorted(prefixes))


def _values(mpath: Map, configured: Mapping[str, str]) -> dict[str, str]:
    """Return the compared settings. Those that multipathd may detect itself are read from the map."""
    values = {keyword: configured.get(keyword, default) for keyword, default in _DEFAULTS.items()}
    values["no_path_retry"] = configured.get("no_path_retry", "queue" if mpath.queues else "fail")
    is_off = mpath.queueing == "off" and not mpath.queues and values["no_path_retry"] not in ("fail", "0")
    # Without an active path, the retries may have run out instead.
    if is_off and any(path.dm_st == "active" for _, path in mpath.paths()):
        values["no_path_retry"] = QUEUEING_DISABLED
    values["hardware_handler"] = mpath.hwhandler
    if mpath.path_groups:
        values["path_selector"] = mpath.path_groups[0].selector
    values["path_checker"] = mpath.checker
    return {keyword: sanitize(value) for keyword, value in values.items() if value}


def _ignores_alua(mpath: Map, configured: Mapping[str, str]) -> bool:
    is_constant = configured.get("prio", "const") == "const" and configured.get("detect_prio") == "no"
    return is_constant and "alua" in mpath.hwhandler.split()


SOURCES: tuple[Source, ...] = (Source(PeerFacts, PeerReader, follows_apply=True),)
