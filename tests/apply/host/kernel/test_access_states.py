"""Which devices are read for their ALUA state, and when."""

import pytest

from apply.host.kernel.access_states import AccessStates


@pytest.mark.parametrize("state", ["transitioning", "unavailable", "offline", "standby", "active/non-optimized", "lba-dependent", ""])
def test_only_states_without_access_are_flagged(state: str) -> None:
    states = AccessStates(lambda _dev: state)
    states.request()
    assert states.update(["sda"]) == ({"sda": state} if state in ("transitioning", "unavailable", "offline") else {})


def test_without_a_request_only_flagged_devices_are_read() -> None:
    kernel = {"sda": "transitioning", "sdb": "active/optimized"}
    reads: list[str] = []

    def read(dev: str) -> str:
        reads.append(dev)
        return kernel[dev]

    states = AccessStates(read)
    assert (states.update(kernel), reads) == ({}, [])
    states.request()
    assert states.update(kernel) == states.update(kernel) == {"sda": "transitioning"}
    kernel["sda"] = "active/optimized"
    assert states.update(kernel) == states.update(kernel) == {}
    assert reads == ["sda", "sdb", "sda", "sda"]
