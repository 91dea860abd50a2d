"""The record of past outages, as this node saw them.

`faults` reads the current diagnosis, `tracker` follows the faults over time, `recorder` saves the result in the `archive`, and `query`
answers questions about it. The figures for a `selection` of guests, LUNs or nodes come from each incident's `spans`, and
`totals` adds them up.

These rules decide what counts as one incident, in addition to the table of states in `tracker`:

- Each part keeps its own start and down time. A link or a port joins the incident of a wider part if it fails within a minute before that
  part, or returns within 30 seconds after it.
- The ports of a controller without labels share an incident only if a controller is proposed for them.
- A LUN that was already dead is left out of a part's incident. A LUN that loses all paths shares an incident only with other such LUNs.
- The time of an unreachable node is unobserved, and no outage. If its paths would decide between a host's side and the array's side, and
  its last report is too old for that, the incident names both. If the node returns during the failure, its paths decide for the whole time.

Names and guests are those at the time of the incident. A guest that moves is noticed within 30 seconds. Slow paths are no down time, and
overlapping incidents count once in a total. A guest's down time can exceed the incident's, because its paths fail and return separately.
"""
