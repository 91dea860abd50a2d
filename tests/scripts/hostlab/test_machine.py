"""The result of a command in a guest, and the end of a guest."""

import os
import signal
from unittest.mock import Mock

import pytest

from scripts.cluster.nodes import wait_for
from scripts.hostlab.machine import CommandFailed, Done, Guest, start_time


def test_a_report_is_parsed_whatever_the_exit_status():
    assert Done(1, '{"warnings": 2}', "reading the host").json() == {"warnings": 2}


@pytest.mark.parametrize("output", ["", '{"warn'])
def test_without_a_report_the_error_is_shown(output):
    with pytest.raises(CommandFailed, match=r"exit 3 .*the agent does not answer"):
        Done(3, output, "the agent does not answer").json()


def test_the_processes_that_a_crashed_kernel_has_left_are_killed(tmp_path):
    guest = Guest(1, "n1", Mock(), tmp_path, tmp_path)
    guest.launch(["sh", "-c", "sleep 600 & echo $!"], {})
    wait_for("the kernel has ended", lambda: not guest.alive())
    left = int(guest.console())
    try:
        guest.kill()
        wait_for("its other process has ended", lambda: not start_time(left), 2)
    finally:
        if start_time(left):
            os.kill(left, signal.SIGKILL)
