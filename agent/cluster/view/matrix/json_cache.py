"""A cache of the encoded JSON of the health matrix's rows (one resource on all nodes)."""

from collections.abc import Callable, Iterable
from typing import Any

import msgspec

from agent.cluster.view.config_view import ConfigView
from agent.cluster.view.matrix.brief_json import brief_row, configured_fields
from agent.cluster.view.matrix.cell_json import row_json
from agent.cluster.view.matrix.change_tracking import RowKey
from agent.cluster.view.matrix.rows import Matrix
from agent.cluster.view.matrix.shared_json import CellEncoder
from agent.cluster.view.reported_cells import ReportedCells
from store.codes.entry import Code
from store.health.cells import MULTIPATH_MAP
from store.health.matrix import Row


class RowJsonCache:
    """The two JSON forms of each row. An entry is kept until the matrix reports its row as stale.

    `config()` returns the current configuration. `seq(node, kind, id)` returns the stream position of a cell.
    """

    def __init__(self, matrix: Matrix, cells: ReportedCells, config: Callable[[], ConfigView], seq: Callable[[str, str, str], int]) -> None:
        self._matrix = matrix
        self._cells = cells
        self._config = config
        self._seq = seq
        self._full: dict[RowKey, bytes] = {}
        self._brief: dict[RowKey, bytes] = {}
        self.shown_drift: frozenset[tuple[str, Code]] = frozenset()
        """The WWID and the code of each drift in the last status report."""
        matrix.stale_listeners.append(self._evict)

    def encoded_rows(self, keys: Iterable[RowKey]) -> list[bytes]:
        """Return the JSON of the given rows."""
        encoder = CellEncoder(self._cells, {})
        aliases = self._matrix.lun_names().aliases

        def full(row: Row) -> dict[str, Any]:
            if row.kind == MULTIPATH_MAP:
                return {"kind": row.kind, "id": row.id, "alias": aliases.get(row.id), "state": row.state, "nodes": encoder.nodes(row)}
            return {**row_json(row, self._seq), "alias": None}

        return self._encode(keys, self._full, full)

    def brief_rows(self, keys: Iterable[RowKey]) -> list[bytes]:
        """Return the brief JSON of the given rows. See `agent.cluster.view.matrix.brief_json`."""

        def brief(row: Row) -> dict[str, Any]:
            since, alias = self._matrix.state_since(row.kind, row.id).json(), self._matrix.lun_names().aliases.get(row.id)
            document = brief_row(row, configured_fields(self._config(), row.kind, row.id), since, alias)
            if outside := self._matrix.outside_problems.get((row.kind, row.id)):
                document["other_problems"] = outside.codes
            return document

        return self._encode(keys, self._brief, brief)

    def _encode(self, keys: Iterable[RowKey], cache: dict[RowKey, bytes], to_json: Callable[[Row], dict[str, Any]]) -> list[bytes]:
        rows = self._matrix.rows_by_kind()  # must come first, because it evicts the stale entries
        return [cache.get(key) or cache.setdefault(key, msgspec.json.encode(to_json(rows[key[0]][key[1]]))) for key in keys]

    def _evict(self, key: RowKey) -> None:
        self._full.pop(key, None)
        self._brief.pop(key, None)
