"""The health report that this node has published last, and the amendments to it that need no new poll."""

import time
from collections.abc import Collection, Sequence
from typing import NamedTuple

import msgspec

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.config_view import ConfigView
from agent.host.health.publisher import HealthPublisher
from apply.cells.apply_outcome import ApplyOutcome, apply_cell
from apply.cells.map_reports import MapWriter
from apply.cells.namespace_pages import with_pages
from apply.cells.path_reasons import PATH_REASONS_CELL
from apply.health.maps.inputs import same_for_health
from store.health.cells import MULTIPATH_APPLY, MULTIPATH_MAP, Cell, changed_by_identity


class _Report(NamedTuple):
    """The cells of a report, and the configuration for which they are valid. That is None if it has changed during the poll."""

    config: ConfigView | None
    cells: list[Cell]


class LastReport:
    """The last report. It can be amended from the end of one poll to the start of the next."""

    def __init__(self, view: ClusterView, publisher: HealthPublisher) -> None:
        self._view = view
        self._writer = MapWriter()
        self._publisher = publisher
        self._polled: Sequence[Cell] = ()
        self._amendable: _Report | None = None
        """None before the first report, and during a poll."""

    def begin_poll(self) -> None:
        """Accept no amendment until the next report."""
        self._amendable = None

    def publish(self, config: ConfigView, cells: list[Cell], wall: float) -> None:
        """Publish the cells of the poll that began at `wall` with `config`."""
        self._send(self._stamp_changed(cells, wall))
        self._amendable = _Report(config if config is self._view.host_config else None, cells)

    def amend_outcome(self, config: ConfigView, outcome: ApplyOutcome) -> bool:
        """Publish the report with the outcome of applying `config`. Return False if that needs a new poll instead."""
        if self._amendable is None:
            return False
        before, cells = self._amendable
        if MULTIPATH_MAP in [cell.kind for cell in cells if cell.state == "pending"]:
            return False  # the map may be pending due to the old outcome
        has_same_health = before is not None and same_for_health(before.model, config.model) and before.expected == config.expected
        if not has_same_health:
            return False
        outcome_cell = apply_cell(outcome, time.time())
        index = next((index for index in reversed(range(len(cells))) if cells[index].kind == MULTIPATH_APPLY), len(cells))
        self._amend(config, [*cells[:index], outcome_cell, *cells[index + 1 :]])
        return True

    def amend_reasons(self, reasons: Sequence[Cell]) -> None:
        """Publish the report with new reasons for its down paths, if it can be amended."""
        self._replace({PATH_REASONS_CELL}, reasons)

    def amend_facts(self, facts: Sequence[Cell]) -> None:
        """Publish the report with the present cells of these subjects of the audit, if it can be amended."""
        self._replace({cell.key for cell in facts}, facts)

    def _replace(self, keys: Collection[tuple[str, str]], new_cells: Sequence[Cell]) -> None:
        if self._amendable is None:
            return
        config, cells = self._amendable
        other_cells = [cell for cell in cells if cell.key not in keys]
        self._amend(config, [*other_cells, *new_cells])

    def _amend(self, config: ConfigView | None, cells: list[Cell]) -> None:
        self._amendable = _Report(config, cells)
        self._send(cells)

    def _send(self, cells: list[Cell]) -> None:
        self._publisher.publish(self._writer.write(with_pages(cells)))

    def _stamp_changed(self, cells: list[Cell], wall: float) -> list[Cell]:
        """Set `observed_at` to this poll's time on map cells that differ from the last poll. Unchanged maps keep their time."""
        changed = changed_by_identity(self._polled, cells)
        if changed is None:
            changed = cells
        self._polled = cells
        outdated = {cell.key for cell in changed if cell.kind == MULTIPATH_MAP and cell.observed_at < wall}
        if not outdated:
            return cells
        return [msgspec.structs.replace(cell, observed_at=wall) if cell.key in outdated else cell for cell in cells]
