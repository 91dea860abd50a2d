"""What no audit can settle is listed with what it cannot see, so that the report of a sound host is short."""

import pytest

from agent.cli.commands.audit import outline
from agent.cli.commands.audit.page import report_page
from agent.cli.commands.audit.text import records
from agent.cli.screens.layout import wrap_lines
from agent.cli.terminal.console import Console
from agent.cluster.san.probes import NVME_NOT_PROBED
from agent.features.audit.checks.table import CHECKS
from agent.features.audit.facts.paths import READ_ONCE
from agent.features.audit.facts.usable import NATIVE_NVME, NOT_WRITTEN
from agent.features.audit.model.check import NotChecked, Note
from agent.features.audit.report.local import local_report_json
from apply.cells.audit.paths import PathFacts
from apply.cells.audit.usable import UsableFacts
from apply.volumes.usable import failing_io, file_systems
from scripts.cluster.san import SimulatedSan
from scripts.cluster.san_sample import configure
from store.codes.entry import Effect
from tests.agent.cluster.san.setups.cluster import POLL_SECONDS, virtual_cluster
from tests.agent.features.audit.reports import BY_CODE, SOUND, giving, report_of, screen

XFS = f"the file system (xfs) {file_systems.NO_SIGNAL}"
MAX_ROWS = 14


@pytest.mark.parametrize("check", CHECKS, ids=lambda check: check.code)
def test_a_gap_that_affects_an_answer_is_never_hidden(check):
    report = report_of(giving(check.code, NotChecked("n1", "no counter", is_limit=True)))
    is_needed = Effect.NEEDED in (check.failover, check.reboot)
    assert ("not checked  n1: no counter" in screen(report)) == ("could not be completed" in screen(report)) == is_needed
    assert is_needed or {answer["answer"] for answer in report["answers"].values()} == {"yes"}
    assert all("n1: no counter" in form for form in (screen(report, verbose=True), report_page(report)))
    assert next(records(report))[1] == report["checks"][0]["status"] == "not-checked" and "Passed" not in screen(report)


@pytest.mark.parametrize("reason", [file_systems.UNDATED, file_systems.UNREADABLE, failing_io.SUSPECT])
def test_a_gap_that_can_be_settled_stays_beside_a_limit(reason):
    report = report_of(BY_CODE["file-system-errors"], n1=[*SOUND, UsableFacts(unchecked_file_systems={XFS: [], reason: []})])
    assert reason in screen(report) and XFS not in screen(report) and "1 check could not be completed" in screen(report)


def test_many_wwids_are_counted_unless_verbose():
    wwids = [f"{number:033}" for number in range(12)]
    report = report_of(giving("array-settings", Note("n1", "odd", wwids)))
    assert "12 LUNs on n1: odd" in screen(report) and wwids[0] in screen(report, verbose=True)


@pytest.mark.slow
def test_a_sound_host_with_xfs_guests_and_nvme_fits_14_rows(monkeypatch):
    async def read_usable(reader, _):
        unwritten = {NOT_WRITTEN: []} if is_local else {}
        return UsableFacts(unchecked_io={NATIVE_NVME: [], **unwritten}, unchecked_file_systems={XFS: [], NATIVE_NVME: []})

    async def read_paths(reader, _):
        return PathFacts(unchecked_counters=["the kernel lacks counters for host port 1", *[READ_ONCE] * is_local])

    is_local = False
    monkeypatch.setenv("COLUMNS", "100")
    monkeypatch.setattr("agent.features.audit.facts.usable.UsableReader.read", read_usable)
    monkeypatch.setattr("agent.features.audit.facts.paths.PathReader.read", read_paths)
    monkeypatch.setattr("agent.features.audit.checks.paths.is_nvme", lambda _: True)
    with virtual_cluster() as cluster:
        san = SimulatedSan(cluster.directory, 2, guests=True)
        san.write()
        with cluster.running():
            configure(cluster.run, san)
            cluster.wait(3 * POLL_SECONDS)
            reports = [cluster.get("/v1/audit")]
            is_local = True
            reports.append(cluster._loop.run_until_complete(local_report_json(cluster._settings["n1"])))
    for report in reports:
        rows = list(wrap_lines(Console(), screen(report).splitlines()))
        assert len(rows) <= MAX_ROWS and outline.verdict(report) == "No warnings.", "\n".join(rows)
        blind_spots = report_page(report).partition(outline.CANNOT_SEE)[2]
        assert all(reason in blind_spots for reason in (XFS, NATIVE_NVME, NVME_NOT_PROBED))


@pytest.mark.slow
def test_an_unlabelled_iscsi_cluster_with_guests_and_a_note_fits_14_rows_and_keeps_its_gap(monkeypatch):
    monkeypatch.setenv("COLUMNS", "100")
    with virtual_cluster() as cluster:
        san = SimulatedSan(cluster.directory, 2, iscsi=True, guests=True)
        san.write()
        with cluster.running():
            configure(cluster.run, san)
            cluster.wait(3 * POLL_SECONDS)
            report = cluster.get("/v1/audit")
    text = screen(report)
    assert len(list(wrap_lines(Console(), text.splitlines()))) <= MAX_ROWS, text
    assert all(words in text for words in ("(single-point-of-failure)", "pathmesh san label", "(array-settings)", "cannot see"))
