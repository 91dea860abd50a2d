"""The state files of libvirt's domains."""

import pytest

from apply.tasks.inspection.domains import RunState, read_domain
from store.errors import UsageError


@pytest.mark.parametrize(
    ("state", "reason", "job", "expected"),
    [
        ("running", "booted", "migration out", RunState.RUNNING),
        ("paused", "user", "none", RunState.PAUSED),
        ("paused", "ioerror", "backup", RunState.PAUSED),
        ("paused", "user", "migration in", RunState.OTHER),
        ("crashed", "panicked", "none", RunState.OTHER),
    ],
)
def test_the_state_the_reason_and_the_job_show_whether_a_guest_may_write(tmp_path, state, reason, job, expected):
    file = tmp_path / "db.xml"
    file.write_text(f"<domstatus state='{state}' reason='{reason}'><monitor/><job async='{job}'/><domain/></domstatus>")
    assert read_domain(file, tmp_path).state is expected


def test_a_state_file_without_a_definition_is_unreadable(tmp_path):
    file = tmp_path / "db.xml"
    file.write_text("<domstatus state='running'/>")
    with pytest.raises(UsageError, match="guest db"):
        read_domain(file, tmp_path)
