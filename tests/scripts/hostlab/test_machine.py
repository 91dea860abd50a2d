"""The result of a command in a guest."""

import pytest

from scripts.hostlab.machine import CommandFailed, Done


def test_a_report_is_parsed_whatever_the_exit_status():
    assert Done(1, '{"warnings": 2}', "reading the host").json() == {"warnings": 2}


@pytest.mark.parametrize("output", ["", '{"warn'])
def test_without_a_report_the_error_is_shown(output):
    with pytest.raises(CommandFailed, match=r"exit 3 .*the agent does not answer"):
        Done(3, output, "the agent does not answer").json()
