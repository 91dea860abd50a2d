"""The reader of the prioritizer that multipathd uses for each map.

multipathd lists no prioritizer with its paths, and does not announce a `reconfigure`. Its configuration is too long for every poll,
so it is read when a map's best priority changes, which is when the answer matters, and after an apply.
"""

from collections.abc import Mapping
from sys import intern

from apply.health.daemon_queries import PollReplies
from apply.health.maps.prioritizers import prioritizer_of
from apply.memo import PerKeyCache
from apply.multipathd.client import MultipathdError
from apply.multipathd.config_reply import UnreadableConfig
from apply.multipathd.control import read_local_config
from apply.multipathd.facts import CommandClient
from apply.multipathd.topology import Map, Topology, sanitize
from apply.syntax.effective_value import array_settings, effective_lun_settings
from apply.syntax.reader import Statement
from store.document import changed_keys
from store.threads import WorkerThread

_NO_PRIORITY = -1


class PrioritizerProbe:
    """The prioritizers of this host's maps. `worker` is the thread of the health poll."""

    def __init__(self, client: CommandClient, worker: WorkerThread) -> None:
        self._client = client
        self._worker = worker
        self._best_priorities = PerKeyCache(_best_priority)
        self._applied: str | None = None
        self._priorities: Mapping[str, int] = {}
        """The best priorities for which the prioritizers are known."""
        self._prioritizers: Mapping[str, str] = {}

    async def read(self, replies: PollReplies, applied: str) -> Mapping[str, str]:
        """Return the known prioritizers by WWID. `applied` is the digest of the last apply. Never raises because of the daemon."""
        topology = replies.topology
        if topology is None or not topology.maps or not replies.fresh:
            return self._prioritizers
        priorities = self._best_priorities(topology.by_wwid)
        if applied == self._applied and not self._has_new_priority(priorities):
            return self._prioritizers
        try:
            config = await read_local_config(self._client, self._worker.run)
            self._prioritizers = await self._worker.run(self._of_maps, config, topology)
        except UnreadableConfig:
            pass  # the apply reports that, and asking again would not help
        except MultipathdError:
            return self._prioritizers
        self._applied = applied
        self._priorities = priorities
        return self._prioritizers

    def _has_new_priority(self, priorities: Mapping[str, int]) -> bool:
        """Return whether a working map has another best priority. The report of an outage must not wait for one more query."""
        return any(priorities.get(wwid, _NO_PRIORITY) != _NO_PRIORITY for wwid in changed_keys(self._priorities, priorities))

    def _of_maps(self, config: Statement, topology: Topology) -> dict[str, str]:
        sections = config.luns()
        inherited: dict[tuple[str, str, str], Mapping[str, str]] = {}
        prioritizers = {}
        for mpath in topology.maps:
            if not any(mpath.device):  # without a path, the array and its entry are unknown
                prioritizers[mpath.uuid] = self._prioritizers.get(mpath.uuid, "")
                continue
            array = (*mpath.device, mpath.revision)
            if array not in inherited:
                inherited[array] = effective_lun_settings(config, array_settings(config, *array), {})
            prioritizers[mpath.uuid] = intern(sanitize(prioritizer_of({**inherited[array], **sections.get(mpath.uuid, {})})))
        return prioritizers


def _best_priority(mpath: Map) -> int:
    return max((path.pri for group in mpath.path_groups for path in group.paths if path.chk_st == "ready"), default=_NO_PRIORITY)
