"""The errors of a key rotation whose keys directory is read-only. `tests/apply/host/test_sandbox.py` tests the detection on real mounts."""

import errno
import os
from pathlib import Path

import pytest

from agent.base.statedir.key_change import KeyChange, write_key_change
from store.errors import UnavailableError

CHANGE = KeyChange("c1", "n1", b"a" * 16, "curve", b"signing", b"proof", leaked=False, decided=False, files={}, old_mesh=None)
RESTART = "`systemctl restart pathmesh`"


@pytest.fixture
def keys(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return a stand-in for the default keys directory. Every write fails as on a read-only file system."""

    def refuse(path: Path, content: bytes) -> None:
        raise OSError(errno.EROFS, os.strerror(errno.EROFS))

    monkeypatch.setattr("store.atomic_file.write", refuse)
    monkeypatch.setattr("agent.base.statedir.key_change.KEYS_DIRECTORY", str(tmp_path / "keys"))
    return tmp_path / "keys"


def failure(directory: Path, monkeypatch: pytest.MonkeyPatch, *, read_only: set[Path]) -> UnavailableError:
    """Return the error of writing a key change while the paths in `read_only` are on read-only mounts."""
    monkeypatch.setattr("apply.host.sandbox._is_read_only", read_only.__contains__)
    with pytest.raises(UnavailableError) as caught:
        write_key_change(directory, CHANGE)
    assert caught.value.code == "keys-not-written"
    assert caught.value.message.startswith(f"{directory}/change.key: keys cannot be written: Read-only file system")
    return caught.value


def test_a_directory_that_is_read_only_only_for_the_agent_needs_a_restart(keys: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    error = failure(keys, monkeypatch, read_only={keys})
    assert f"the agent cannot write to {keys}, probably because it was created after the agent started" in error.message
    assert RESTART in error.hint


def test_no_restart_is_advised_if_the_directory_is_read_only_for_the_host_too(keys: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    error = failure(keys, monkeypatch, read_only={keys, Path(f"/proc/1/root{keys}")})
    assert error.message.endswith("Read-only file system") and RESTART not in error.hint


def test_no_restart_is_advised_for_a_directory_that_the_unit_does_not_list(keys: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    custom = keys.with_name("custom")
    error = failure(custom, monkeypatch, read_only={keys, custom})
    assert error.message.endswith("Read-only file system") and RESTART not in error.hint
