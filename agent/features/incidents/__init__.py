"""The record of past outages, as this node saw them.

`faults` reads the current diagnosis, `tracker` follows the faults over time, `recorder` saves the result in the `archive`, and `query`
answers questions about it. The figures for a `selection` of guests, LUNs or nodes come from each incident's `spans`.

These rules decide what counts as one incident:

- Failures of one part less than ten minutes apart are one incident.
- Each part keeps its own start and down time. A link or a port joins the incident of a wider part only if it fails within a minute before
  that part or returns within 30 seconds after it.
- While LUNs return one by one through a working port, as after a boot, their lost paths are no failure of the port.
- A LUN that was already dead is left out of a part's incident. A LUN that loses all paths shares an incident only with other such LUNs.
- If only an unreachable node could tell a failure on one host's side from one on the array's side, the incident names both parts. If that
  node returns during the failure, its paths decide for which part the whole time counts.
- If a controller without labels fails, its ports share one incident, provided that `pathmesh san ls` proposes a controller for them.
  Otherwise, each port has its own incident.
- A guest that moves during an incident is noticed within 30 seconds. In a summary, overlapping incidents count once.
- An unreachable node is not an outage of its guests or LUNs. With `--guest` or `--lun`, its time is shown only as unobserved.
"""
