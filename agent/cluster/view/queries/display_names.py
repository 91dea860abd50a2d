"""The names by which messages refer to LUNs: the alias of a configured LUN, and the map name of any other."""

from collections.abc import Mapping
from typing import NamedTuple

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.matrix.cell_json import reported_map_name
from apply.config.model import Model
from store.health.cells import MULTIPATH_MAP
from store.health.matrix import Row


class DisplayNames(NamedTuple):
    """The names of all LUNs. A lookup does not touch the view, so a worker thread may make it."""

    model: Model
    rows: Mapping[str, Row]

    def short(self, wwid: str) -> str:
        """Return a LUN's name, or its WWID if it has none."""
        if wwid in self.model.luns:
            return self.model.alias_or_wwid(wwid)
        row = self.rows.get(wwid)
        return (reported_map_name(row) if row is not None else None) or wwid

    def full(self, wwid: str) -> str:
        """Return a LUN's name, if it has one, and its WWID."""
        name = self.short(wwid)
        return wwid if name == wwid else f"{name} ({wwid})"


def display_names(view: ClusterView) -> DisplayNames:
    """Return the current names."""
    return DisplayNames(view.config.model, view.matrix.rows(MULTIPATH_MAP))
