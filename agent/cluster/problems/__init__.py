"""What is wrong now: the one list of problems, which every interface reads.

`Problems` (`agent/cluster/problems/collector.py`) collects the findings of the matrix rows, of the nodes' notes, of the configuration and
of the SAN, and those of each `ProblemSource`. A feature adds problems only through a source, which `agent.wiring` registers. A source
can also end warnings that an admin has accepted, and replace the hints of a LUN. The resulting `Evidence` keeps the rows beside their
findings, because the cluster's state and the affected guests follow from the rows.

A node in maintenance has only the errors whose codes have the trait `forbids_reassurance` (`agent/cluster/problems/stranded_guests.py`).
Those errors also lower the state of their rows in the matrix, which cannot find them itself.

The grouping into problems always runs on the whole evidence, and only when it is needed. A filter, such as `check --node` or the grace
period of alerts, selects from the result, because grouping a part would give other IDs. `ProblemRecorder` records when each finding
appeared and what became of each ID, and logs the changes. It stores nothing.

Alerts, incidents and trials share only this input. Alerts add their grace periods, incidents their episodes, and trials their comparison.
Incidents also read the SAN, for the links of a fault. Events compare cells instead, because they report changes. `doctor` adds the checks
of its own node. The audit links its warnings to the problems by fields (`agent/features/audit/report/linked_problems.py`).
"""
