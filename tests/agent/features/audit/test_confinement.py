"""The audit has no way to start a program that is not confined."""

import re
from pathlib import Path

import pytest

from agent.features.audit.report.local import local_report_json
from apply.host.confinement import runner
from apply.host.run_command import HostProgramRunner
from tests.support.nodes import make_settings

REPOSITORY = Path(__file__).parents[4]
AUDIT = ("agent/features/audit/", "agent/host/readers/", "apply/volumes/boot/")
STARTS_PROGRAMS = re.compile(
    r"^ *(import|from) (subprocess|multiprocessing)\b|create_subprocess_|\.subprocess_(exec|shell)\("
    r"|\bos\.(system|popen|fork|exec|spawn|posix_spawn)\w*\(|\bHostProgramRunner\(",
    re.MULTILINE,
)
UNCONFINED = {
    "agent.features.alerts.destinations",
    "agent.features.alerts.notify.client",
    "agent.features.alerts.program",
    "agent.host.access",
    "agent.host.storage.poll",
    "agent.host.storage.readers",
    "apply.volumes.in_use",
}
"""The modules with a runner of their own. Before you add one, make sure that the audit does not reach it through another module."""


def sources():
    """Yield the path and the text of each module that the agent or `audit --local` may run."""
    for file in (*(REPOSITORY / "agent").rglob("*.py"), *(REPOSITORY / "apply").rglob("*.py")):
        path = str(file.relative_to(REPOSITORY))
        if not path.startswith(("agent/cli/", "agent/demo/")):
            yield path, file.read_text()


@pytest.mark.slow
def test_only_known_modules_start_programs_and_the_audit_imports_none_of_them():
    starters, imports = set(), set()
    for path, text in sources():
        if STARTS_PROGRAMS.search(text):
            starters.add(path.removesuffix(".py").replace("/", "."))
        if path.startswith(AUDIT):
            imports |= {(path, module) for module in UNCONFINED if f"from {module} import" in text}
    assert starters == UNCONFINED | {"apply.host.run_command", "apply.host.child_process", "apply.host.confinement.launcher"}
    # Both only hand the access to `AuditAccess`.
    assert imports == {("agent/host/readers/access.py", "agent.host.access"), ("agent/features/audit/report/local.py", "agent.host.access")}


@pytest.mark.slow
@pytest.mark.anyio
async def test_every_program_of_a_local_audit_goes_through_the_launcher(tmp_path, monkeypatch):
    settings, launchers, run = make_settings(tmp_path), [], HostProgramRunner._run

    async def record(programs, argv, stdin, seconds, directory=None, launcher=()):
        launchers.append(tuple(launcher[:-1]))
        return await run(programs, argv, stdin, seconds, directory, launcher)

    for name in ("proc/cmdline", "proc/self/mountinfo", "etc/iscsi/iscsid.conf", "etc/iscsi/initiatorname.iscsi"):
        file = settings.simulated_root / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.touch()
    monkeypatch.setattr(runner, "needs_launcher", lambda: True)
    monkeypatch.setattr(HostProgramRunner, "_run", record)
    await local_report_json(settings)
    assert set(launchers) == {runner.LAUNCHER}
