"""The table of all problem codes that a node reports, each with its severity, description and hint.

A *code* is the stable name of one kind of problem. A *finding* is one occurrence of it. A *hint* tells the admin what to do.

To add a trait of codes, add a field to `CodeEntry` in `store/codes/entry.py` and its set to `store/codes/table.py`. Then set it on the
codes that have it. A change of `describes_map`, `stops_io` or `lacks_device` on an existing code can repeat its alerts after an upgrade.
"""
