"""The SAN as all nodes see it together: its ports, links and parts, and the causes of failed paths. All of it is pure.

Every question about the SAN is answered from one immutable snapshot, `San` (`agent/cluster/san/graph.py`):

1. `agent/cluster/san/patterns.py` reduces the cell of a map, an NVMe subsystem or a disk without a map to a *pattern*: the ports and
   states of its paths. A node's LUNs are grouped by pattern, and a node usually has only a few.
2. `SanIndex` (`agent/cluster/view/san/index.py`) keeps these groups up to date, with one pattern for each situation. It builds no
   snapshot while all maps are healthy and nothing asks for the SAN.
3. `San` counts the paths of each link, and derives the parts from the links, the port facts and the labels (`agent/cluster/san/parts.py`).
4. `agent/cluster/san/faults/search.py` finds the fewest parts that cover all down links. `agent/cluster/san/faults/overlaps.py`
   corrects that answer where faults share links, and `agent/cluster/san/faults/charges.py` decides which of them has an outage.
   `agent/cluster/san/faults/lun_causes.py` names the LUNs whose paths are down on working links.

`agent/cluster/san/checks/ok_to_stop.py` and `agent/features/audit/san/weaknesses.py` work on the same snapshot.
`agent/cluster/san/checks/exposure.py` decides whether a link is known to avoid a part.

The time for which a link has been unchanged is measured by its own node, and reported in one cell (`agent/host/health/link_ages.py`). The
same cell carries a node's request for a new poll and its answers to the requests of others, so an answer always arrives together with the
cells of that poll. A trial's request skips the audit's facts that its verdict does not use.
"""
