"""The loop that performs this node's part of each task, and the exchange of inspections that precedes a task.

`agent.host.tasks.rules` decides whether a task may run, and `apply.tasks` has the operations.
"""
