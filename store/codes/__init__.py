"""The table of all problem codes that a node reports, each with its severity, description and hint.

A *code* is the stable name of one kind of problem. A *finding* is one occurrence of it. A *hint* tells the admin what to do.

A hint is an `Advice` (`store/codes/advice.py`): steps with roles, from which its text is derived. A plain string is one first step.
You can reword any step, because rules read only roles and traits. Follow these rules, which `tests/store/codes` enforces:

- Make a step that offers `pathmesh accept` or loses data a `Step` with that role. Pointers and ways by hand have roles too.
- Never compare or search a hint outside this package. If a rule needs a new fact, add a role or a trait to `Advice`.
- Extend a finding's hint with `Advice.of(item.advice, ...)`. `item.hint` and `hint_for` are text, and have no roles.
- Put a command in backticks. `store/codes/commands.py` makes data of those of Pathmesh, and `steps_json` gives a response its `steps`.
- Mark the words that say where a host's command runs, as in `<place:on that node>` (see `store/codes/hints.py`).
- Build a step that differs between distributions with `for_each_distribution`.
- Pass a text of a user or a host through `shell_command` or `in_sentence`, so that it cannot become a command.
- Cells and records carry a hint as a `PublishedFinding` (`apply/cells/published_finding.py`).

To add a trait of codes, add a field to `CodeEntry` in `store/codes/entry.py` and its set to `store/codes/table.py`. Then set it on the
codes that have it. A change of `describes_map`, `stops_io` or `lacks_device` on an existing code can repeat its alerts after an upgrade.
"""
