"""The in-memory view of the cluster's configuration and health, from which API requests are answered.

A *cell* is the health of one resource, such as a LUN, on one node. The *matrix* has one *row* per resource, with a cell for each
node.

A failed fabric changes every LUN on every node in nearly the same way. The agent therefore decodes each report once, and computes each
result once for all LUNs that share it. Tests compare the shared results with those of single rows.

| result | computed once for each | in |
|--|--|--|
| the diagnosis of a row | class of rows | `agent/cluster/diagnosis/rows/map_classes.py` |
| the changes, unhealthy nodes and counts of a row | layout | `agent/cluster/diagnosis/rows/layouts.py` |
| a pattern of the SAN | node and situation | `agent/cluster/view/san/index.py` |
| the cause behind a problem | node and situation | `agent/cluster/diagnosis/symptoms.py` |
| events and the history of flapping | node and change of situation | `agent/cluster/events/cell_changes.py` |
| the JSON of a cell | distinct cell in a response | `agent/cluster/view/matrix/shared_json.py` |

`GET /v1/status/grouped` keeps this sharing in the response: it lists each distinct cell once, and gives each LUN the number of its group.
`pathmesh status` uses it, except for `--json`.
"""
