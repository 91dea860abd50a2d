"""The hints of `pathmesh backup` on a host without a cluster."""

from pathlib import Path
from typing import Any

import pytest

from agent.cli.terminal.console import Console
from tests.support.nodes import make_settings


def test_a_socket_without_a_settings_file_leads_to_a_hint_at_config(run: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    settings, file = make_settings(tmp_path), str(tmp_path / "n1.backup")
    monkeypatch.setattr(Console, "settings", lambda _: settings)
    result = run("backup", file)
    assert result.exit_code == 1 and "does not belong to a cluster" in result.stderr
    assert f"`pathmesh --config SETTINGS backup {file}`" in result.stderr and "pathmesh init" not in result.stderr
    assert "`pathmesh init`" in run("backup", file, env={"PATHMESH_SOCKET": None}).stderr
    assert "`pathmesh init`" in run("--config", str(tmp_path / "pathmesh.toml"), "backup", file).stderr
