"""The reader of the boot's services stays off the event loop when a program fails, as it does while the root disk hangs."""

import threading
from pathlib import Path
from unittest.mock import AsyncMock, Mock, patch

import pytest

from agent.features.audit.facts import boot
from store.errors import UnavailableError


@pytest.mark.anyio
async def test_the_units_are_read_in_a_thread_after_a_timeout(tmp_path):
    threads = set()

    def resolve(path):
        threads.add(threading.current_thread())
        return path

    timeout = AsyncMock(side_effect=UnavailableError("grep did not finish", code="program-timeout"))
    with patch.multiple(boot, root_of=lambda _: tmp_path, read_iscsi_settings=timeout), patch.object(Path, "resolve", resolve):
        facts = await boot.BootReader(Mock()).read(requested=False)
    assert "grep did not finish" in facts.iscsi_unknown
    assert threads and threading.current_thread() not in threads
