"""The versions that may resolve a conflict."""

import pytest

from agent.edits.resolution import resolution_changes
from store.errors import UsageError
from store.replica.edits import Edit
from store.replica.registers import RegisterMap

KEY = "task/0000000a"


def test_a_resolution_does_not_start_a_task_again():
    registers = RegisterMap()
    values = [{"operation": "rescan"}, {"operation": "rescan", "cancelled": "1"}]
    edits = [Edit(bytes([number]) * 16, 1, {}, 1, "n", 0.0, {KEY: value}, "") for number, value in enumerate(values)]
    for edit in edits:
        registers.apply(edit)
    dots = [str(edit.dot) for edit in edits]
    with pytest.raises(UsageError, match="would start the task again"):
        resolution_changes(registers, KEY, dots, 1, None)
    assert resolution_changes(registers, KEY, dots, 2, None) == {KEY: values[1]}
