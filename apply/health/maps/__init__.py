"""The derivation of each multipath map's cell (its health on this node).

A cell has a *state* such as `degraded`, *reasons* (the problem codes that explain the state) and a *detail* (paths, size and so
on).

To add a fact about a map:

1. Add a field to `MapInputs` and pass it on, as `apply/health/maps/inputs.py` describes.
2. Add an entry to `VARIATIONS` in `tests/apply/health/maps/test_cell_cache.py`.
3. To publish the fact, add it to `MapDetail` in `apply/cells/multipath_map.py`, and fill it in `apply/health/maps/existing_map.py`. Add
   an entry to `VARIATIONS` in `tests/agent/cluster/events/test_cell_changes.py`.
4. If the published fact differs from LUN to LUN, list it in `INVENTORY_FIELDS` in `apply/cells/situations.py`.
5. For the API, extend `agent/cluster/view/matrix/cell_json.py` and `agent/responses/cells.py`.

To add a fact about a path:

1. Add a field to `PathStatus` in `apply/health/maps/path_inputs.py`.
2. Add a field to `ListedPath` in `apply/cells/multipath_map.py`, and fill it in `apply/health/maps/existing_map.py`. The plain and the
   grouped format then carry it, and readers find it in `cell.situation.detail.path_list`.
3. For the API, declare it in `agent/responses/cells.py`.
"""
