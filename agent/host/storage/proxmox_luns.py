"""This host's part of Proxmox VE's own multipath configuration: the LUNs that it should have, and the cells that announce them.

Each node reports only the LUNs that Proxmox VE requests on that node. A LUN is therefore never expected on a node that does not read
the file, and no peer can change what this host checks.
"""

import time
from collections.abc import Collection, Mapping
from itertools import islice
from typing import NamedTuple

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.config_view import ConfigView
from agent.host.storage.proxmox_polling import StorageCfgWatcher
from apply.cells.storage import PROXMOX_LUNS_PER_CELL, ProxmoxLuns, RequestedLun
from apply.config.expected_nodes import ExpectedNodes
from apply.config.model import Model
from apply.config.proxmox_luns import expected_with_requested, model_with_requested, requested_on_host
from store.health.cells import PROXMOX_LUNS, Cell
from store.limits import limit


class Monitored(NamedTuple):
    """The LUNs that a health poll checks, and the nodes that should have each."""

    model: Model
    expected: Mapping[str, ExpectedNodes]


class RequestedOnHost:
    """The LUNs that Proxmox VE requests on this host. Results are cached until a file or the configuration changes."""

    def __init__(self, name: str, names: Collection[str], cfg: StorageCfgWatcher, view: ClusterView) -> None:
        """Create the object for the node `name`. Proxmox VE may know the host by any of `names`."""
        self._name = name
        self._names = names
        self._cfg = cfg
        self._view = view
        self._files: object = ((), ())
        self._luns: Mapping[str, RequestedLun] = {}
        self._cells: list[Cell] = []
        self._monitored: tuple[ConfigView, Monitored] | None = None

    def monitored(self) -> Monitored:
        """Return the current configuration with this host's requested LUNs added."""
        self._refresh()
        config, requested = self._view.host_config, {self._name: self._luns}
        if self._monitored is None or self._monitored[0] is not config:
            expected = expected_with_requested(config.model, config.expected, requested)
            self._monitored = (config, Monitored(model_with_requested(config.model, requested), expected))
        return self._monitored[1]

    def cells(self) -> list[Cell]:
        """Return the cells that list the LUNs of the last `monitored`, so that they match the map cells of the same poll."""
        return self._cells

    def _refresh(self) -> None:
        files = (self._cfg.luns, self._cfg.storages)
        if files == self._files:
            return
        entries = sorted(islice(requested_on_host(*files, self._names).items(), limit("luns_per_node")))
        parts = (dict(entries[start : start + PROXMOX_LUNS_PER_CELL]) for start in range(0, len(entries), PROXMOX_LUNS_PER_CELL))
        self._cells = [
            Cell(PROXMOX_LUNS, str(number), "healthy", (), ProxmoxLuns(part).to_plain(), {}, time.time())
            for number, part in enumerate(parts)
        ]
        self._files, self._luns, self._monitored = files, dict(entries), None
