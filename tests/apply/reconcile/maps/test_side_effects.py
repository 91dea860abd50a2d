"""Changes of multipathd's queueing value while the kernel keeps queueing."""

import pytest

from apply.multipathd.map_states import parse_map_line
from apply.reconcile.maps.side_effects import _queueing_changes


def queueing_map(queueing, active_paths):
    _, state = parse_map_line(f"wwid|dm-0|64M|{queueing}|{active_paths}|0|rw|1 queue_if_no_path|data")
    return state


@pytest.mark.parametrize(("queueing", "codes"), [("11 chk", []), ("on", ["map-harmed"])])
def test_off_during_the_first_path_checks_stands_for_a_number_of_retries(queueing, codes):
    checked, unchecked = queueing_map(queueing, 2), queueing_map("off", 0)
    assert [code for code, _ in _queueing_changes(checked, unchecked)] == codes
    assert [code for code, _ in _queueing_changes(unchecked, checked)] == codes
