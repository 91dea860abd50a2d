"""`pathmesh storage install-nvme-unit` on a directory, with a fake systemctl."""

import json
from pathlib import Path

import pytest

from agent.cli.setup import nvme_unit, service
from apply.volumes.boot.nvme_unit import NVME_UNIT, NVME_UNIT_FILE, nvme_unit_text

INSTALL = ("storage", "install-nvme-unit")


class Systemd:
    def __init__(self, root: Path) -> None:
        self.file = root / NVME_UNIT_FILE.lstrip("/")
        self.file.parent.mkdir(parents=True)
        self.changes: list[str] = []
        self.failure = ""

    def try_command(self, command: str) -> str:
        if command.startswith("systemctl is-"):
            return "" if self.changes else "no"
        self.changes.append(command)
        return self.failure


@pytest.fixture
def systemd(tmp_path, monkeypatch):
    systemd = Systemd(tmp_path)
    monkeypatch.setattr(nvme_unit, "ROOT", tmp_path)
    monkeypatch.setattr(nvme_unit, "geteuid", lambda: 0)
    monkeypatch.setattr(nvme_unit, "which", lambda *_, **__: "/usr/sbin/nvme")
    monkeypatch.setattr(service, "SYSTEMD_RUNTIME_DIR", tmp_path)
    monkeypatch.setattr(service, "try_command", systemd.try_command)
    return systemd


def test_one_command_installs_and_starts_the_unit_and_can_be_repeated(run, systemd):
    assert json.loads(run(*INSTALL, "--json").stdout)["steps"] == ["write", "enable", "start"]
    assert systemd.file.read_text() == nvme_unit_text()
    assert systemd.changes == ["systemctl daemon-reload", f"systemctl enable --now {NVME_UNIT}"]
    assert json.loads(run(*INSTALL, "--json").stdout)["steps"] == []
    systemd.file.write_text("[Unit]\n")
    assert json.loads(run(*INSTALL, "--json").stdout)["steps"] == ["write"]


def test_a_dry_run_prints_the_unit_and_changes_nothing(run, systemd):
    assert "ExecStopPost=" in run(*INSTALL, "--dry-run").stdout
    assert not systemd.file.exists() and not systemd.changes


def test_a_masked_unit_stays_masked(run, systemd):
    systemd.file.symlink_to("/dev/null")
    result = run(*INSTALL)
    assert result.exit_code == 1 and f"`systemctl unmask {NVME_UNIT}`" in result.stderr
    assert systemd.file.is_symlink()


@pytest.mark.parametrize(
    ("module", "name", "value"),
    [
        (nvme_unit, "geteuid", lambda: 1000),
        (nvme_unit, "which", lambda *_, **__: None),
        (service, "SYSTEMD_RUNTIME_DIR", Path("/dev/null")),
    ],
    ids=["root", "nvme-cli", "systemd"],
)
def test_a_host_that_cannot_run_the_unit_is_refused(run, systemd, monkeypatch, module, name, value):
    monkeypatch.setattr(module, name, value)
    assert [run(*INSTALL, *option).exit_code for option in ((), ("--dry-run",))] == [1, 1]
    assert not systemd.file.exists()


def test_a_failure_of_systemd_is_reported(run, systemd):
    systemd.failure = "timed out"
    assert run(*INSTALL).exit_code == 1


def test_a_user_of_the_demo_does_not_change_the_real_host(run, systemd):
    assert run("--demo", *INSTALL).exit_code == run(*INSTALL, "--demo").exit_code == 2
    assert not systemd.file.exists() and not systemd.changes
