"""The runner of the slow readers of this host.

The place of a new slow reader depends on its purpose:

- For the audit, add a `Source` to `agent/features/audit/facts/table.py`.
- For a note, add an entry to `host_checks` in `agent/host/health/periodic_checks.py`.
- Otherwise, add a `Job` to `SlowReaders` in `agent/host/slow_readers.py`, and its cells to `add_cells`.
"""
