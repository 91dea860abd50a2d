"""The line `used by` of `pathmesh lun show`."""

from typing import Any

import pytest

from agent.cli.screens.lun import show_lun
from agent.cli.terminal.console import Console
from agent.responses.status import LunDetailsJson
from tests.support.responses import complete


def cell(*ids: int, is_complete: bool = True) -> dict[str, Any]:
    running = [{"type": "vm", "id": number, "name": None} for number in ids]
    return {"state": "healthy", "guests": {"running": running, "omitted": 0, "complete": is_complete}}


@pytest.mark.parametrize(
    ("storages", "cells", "expected"),
    [
        ([], [cell(), cell(109)], "VM 109 on n2"),
        (["pool"], [cell(101, 102)], "pool (lvm); VM 101 and VM 102 on n1"),
        ([], [cell(), {"state": "healthy"}], "no known storage or guest. For volumes and mounts, run `pathmesh lun show 3600a --users`"),
        ([], [cell(), cell(is_complete=False), {"state": "unknown"}], "guests unknown on n2, n3"),
        ([], [cell(number) for number in range(1, 6)], "VM 1 on n1; VM 2 on n2; VM 3 on n3; guests on 2 more nodes"),
    ],
)
def test_the_users_include_the_guests(capsys: pytest.CaptureFixture[str], storages: list[str], cells: list[Any], expected: str) -> None:
    health: Any = {
        "state": "healthy",
        "consumers": [{"storage": name, "type": "lvm"} for name in storages],
        "nodes": {f"n{number}": item for number, item in enumerate(cells, 1)},
    }
    show_lun(Console(), "3600a", None, complete(LunDetailsJson, health))
    [line] = [line for line in capsys.readouterr().out.splitlines() if "used by" in line]
    assert line.partition("used by")[2].strip() == expected
