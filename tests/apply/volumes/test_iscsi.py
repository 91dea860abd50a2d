"""Logging in to iSCSI targets, with a fake `iscsiadm`."""

from pathlib import Path
from typing import Any

import pytest

from apply.host.run_command import HostProgramRunner
from apply.volumes.iscsi import ISCSIADM_ERRORS, login
from scripts.cluster.patience import patient
from store.codes.table import hint_for
from store.errors import UnavailableError

pytestmark = pytest.mark.anyio

IQN = "iqn.2001-05.com.example:a"
PORTAL = "10.0.1.10:3260"
NO_FILE = Path("/nonexistent/chap.toml")
NODE = f"--mode node --targetname {IQN} --portal {PORTAL} --interface default"


@pytest.fixture
def host(tmp_path: Path) -> Any:
    """Return a factory that installs a script as `iscsiadm`. Each call is logged as a line in `calls`."""

    def make(script: str) -> HostProgramRunner:
        (tmp_path / "iscsiadm").write_text(f'#!/bin/sh\necho "$*" >> {tmp_path}/calls\n{script}\n')
        (tmp_path / "iscsiadm").chmod(0o755)
        return HostProgramRunner(f"{tmp_path}:/usr/bin:/bin")

    return make


def calls(directory: Path) -> list[str]:
    return (directory / "calls").read_text().splitlines()


async def test_a_known_target_is_logged_in_to(host: Any, tmp_path: Path) -> None:
    await login(host("exit 0"), IQN, PORTAL, "default", NO_FILE)
    assert calls(tmp_path) == [NODE, f"{NODE} --login"]


async def test_one_record_is_made_where_there_is_none_and_no_other_is_changed(host: Any, tmp_path: Path) -> None:
    await login(host('case "$*" in *--login) exit 15;; *new) ;; *) exit 21;; esac'), IQN, PORTAL, "default", NO_FILE)
    assert calls(tmp_path) == [NODE, f"{NODE} --op new", f"{NODE} --login"]


@pytest.mark.parametrize("status", sorted(ISCSIADM_ERRORS))
@pytest.mark.parametrize("step", ["login", "new"])
async def test_errors_are_reported_with_a_hint(host: Any, status: int, step: str) -> None:
    script = f'case "$*" in *{step}) exit {status};; *new|*login) ;; *) exit 21;; esac'
    with pytest.raises(UnavailableError) as caught:
        await login(host(script), IQN, PORTAL, "default", NO_FILE)
    code, what = ISCSIADM_ERRORS[status]
    assert (caught.value.code, caught.value.message, caught.value.hint) == (code, f"{IQN} at {PORTAL}: {what}", hint_for(code))


async def test_an_unknown_status_is_reported_with_the_message_of_iscsiadm(host: Any) -> None:
    with pytest.raises(UnavailableError) as caught:
        await login(
            host('case "$*" in *login*) echo "iscsiadm: initiator reported error" >&2; exit 6;; esac'), IQN, PORTAL, "default", NO_FILE
        )
    assert caught.value.code == "login-failed" and caught.value.message.endswith("iscsiadm: initiator reported error")


async def test_a_slow_login_is_reported_and_not_aborted(host: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("apply.volumes.iscsi.LOGIN_SECONDS", 0.2)
    programs = host(f'case "$*" in *login*) while [ ! -e {tmp_path}/go ]; do sleep 0.05; done; touch {tmp_path}/done;; esac')
    with pytest.raises(UnavailableError) as caught:
        await login(programs, IQN, PORTAL, "default", NO_FILE)
    assert caught.value.code == "program-timeout"
    (tmp_path / "go").touch()
    [process] = programs._overdue["iscsiadm"]
    assert process.wait(patient(20)) == 0 and (tmp_path / "done").exists(), "the login finishes without being killed"


async def test_a_host_without_open_iscsi(tmp_path: Path) -> None:
    with pytest.raises(UnavailableError) as caught:
        await login(HostProgramRunner(str(tmp_path)), IQN, PORTAL, "default", NO_FILE)
    assert (caught.value.code, caught.value.hint) == ("program-missing", "Run `apt install open-iscsi`")


async def test_nothing_ever_logs_out(host: Any, tmp_path: Path) -> None:
    for status in (0, 21, 8):
        try:
            await login(host(f"exit {status}"), IQN, PORTAL, "default", NO_FILE)
        except UnavailableError:
            assert status
    assert not any(word in line for line in calls(tmp_path) for word in ("logout", "-u", "delete", "update"))
