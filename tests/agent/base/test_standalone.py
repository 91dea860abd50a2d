"""What a standalone build does differently. A file marks this installation as one, so these tests need no build."""

import asyncio
import os
import platform
import sys

import pytest

from agent import __version__
from agent.base import standalone
from agent.base.settings import notify_file
from agent.cli.root import root
from agent.cli.setup import service
from agent.features.alerts.notify import client, worker
from apply.host.run_command import HostProgramRunner
from tests.support.command_line import runner
from tests.support.nodes import make_settings


@pytest.fixture
def kind_file(tmp_path, monkeypatch):
    monkeypatch.setattr(standalone, "KIND_FILE", tmp_path / "standalone")
    return standalone.KIND_FILE


def test_the_version_names_the_kind_of_build(kind_file):
    assert runner().invoke(root, ["--version"]).stdout == f"pathmesh {__version__}\n"
    for kind in standalone.Standalone:
        kind_file.write_text(f"{kind}\n")
        expected = f"pathmesh {__version__} (standalone {kind}, with Python {platform.python_version()})\n"
        assert runner().invoke(root, ["--version"]).stdout == expected


def test_no_hint_advises_pip(kind_file, tmp_path, monkeypatch):
    kind_file.write_text("archive\n")
    urls = tmp_path / "urls"
    urls.touch(0o600)
    urls.write_text("json://127.0.0.1:1/\n")
    monkeypatch.setattr(client, "WORKER_COMMAND", ("/bin/false",))
    hints = [client.Reply(missing=True).reason, asyncio.run(client.check_notify_file(urls))[0].hint]
    monkeypatch.setattr(notify_file, "find_spec", lambda _: None)
    hints.append(notify_file.apprise_issues()[0].hint)
    assert all("nstall Pathmesh again" in hint and "pip" not in hint for hint in hints)


def test_only_the_archive_has_a_unit(kind_file, tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "argv", [sys.executable])
    monkeypatch.setattr(service, "SYSTEMD_RUNTIME_DIR", tmp_path)
    monkeypatch.setattr(service, "is_unit_installed", lambda: False)
    kind_file.write_text("archive\n")
    assert "ExecStart=" in runner().invoke(root, ["init", "--print-unit"]).stdout and "--print-unit" in service.missing_unit_hint()
    kind_file.write_text("file\n")
    result = runner().invoke(root, ["init", "--print-unit"])
    assert (result.exit_code, result.stdout) == (2, "") and ".tar.gz" in result.stderr and ".tar.gz" in service.missing_unit_hint()


def test_the_file_keeps_the_temporary_files_of_an_audit_in_its_own_directory(kind_file, tmp_path, monkeypatch):
    monkeypatch.setenv("RUNTIME_DIRECTORY", "/elsewhere")
    command = ["--config", str(make_settings(tmp_path).source), "audit", "--local"]
    for kind, directory in (("archive", "/elsewhere"), ("file", str(tmp_path / "scratch"))):
        kind_file.write_text(kind)
        assert runner().invoke(root, command).exit_code == 0 and os.environ["RUNTIME_DIRECTORY"] == directory


def test_apprise_gets_the_certificates_of_the_host(kind_file, tmp_path, monkeypatch):
    certificates, request = tmp_path / "pem", tmp_path / "request"
    certificates.touch()
    kind_file.write_text("archive\n")
    monkeypatch.setattr(standalone, "CERTIFICATE_FILES", (certificates,))
    monkeypatch.setattr(client, "WORKER_COMMAND", ("tee", str(request)))
    asyncio.run(client._ask(client.HostProgramRunner(), {"urls": []}, 30))
    assert f'"certificates":"{certificates}"' in request.read_text()
    for name in ("SSL_CERT_FILE", "REQUESTS_CA_BUNDLE"):
        monkeypatch.setenv(name, "")  # restores the variable after the test
        monkeypatch.delenv(name)
    worker._trust_host_certificates(str(certificates))
    assert os.environ["REQUESTS_CA_BUNDLE"] == str(certificates)


def test_the_programs_of_the_host_inherit_nothing(monkeypatch):
    for name in ("LD_LIBRARY_PATH", "PYTHONHOME", "SSL_CERT_FILE"):
        monkeypatch.setenv(name, "/opt/bundle")
    output = asyncio.run(HostProgramRunner().run("env", seconds=30))
    assert {line.partition("=")[0] for line in output.stdout.splitlines()} == {"PATH", "LC_ALL", "LVM_SUPPRESS_FD_WARNINGS"}


def test_programs_get_their_input_without_memfd_create_in_python(monkeypatch):
    monkeypatch.delattr(os, "memfd_create", raising=False)
    assert asyncio.run(HostProgramRunner().run_with_input("cat", b"alert", seconds=30)).stdout == "alert"
    assert asyncio.run(HostProgramRunner().run_modifying("echo", "done", seconds=30)).stdout == "done\n"
