"""A period looks quiet only if it was, and a sound cluster has no incidents."""

from unittest.mock import patch

import pytest

from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.usable import WRITES, UsableFacts
from tests.agent.features.incidents.figures import within_a_poll
from tests.agent.features.incidents.night import running_night

pytestmark = pytest.mark.slow


@pytest.fixture
def night():
    with running_night() as running:
        yield running


def test_maintenance_does_not_hide_the_outage_of_a_running_guest(night):
    night.cluster.run("node", "maintenance", "n2", "on")
    night.fail("n2-hba0")
    assert night.whats() == []
    night.fail("n2-hba1", seconds=40)
    night.restore()
    (incident,) = night.incidents("--guest=102")
    assert (incident["lun_count"], incident["seconds"], incident["planned"]) == (2, within_a_poll(40), False) and incident["end"]


def test_an_agent_that_starts_alone_is_cut_off(night):
    with night.stopped("n1"):
        night.cluster.stop("n2", "agent")
    night.cluster.wait(60)
    assert night.unobserved("--since=10s") == ["cut-off"]
    answer = night.json("incidents", "--since=10s", "--guest=102")
    assert (answer["incidents"], [period["nodes"] for period in answer["unobserved"]]) == ([], [["n2"]])


def test_the_incident_of_an_offline_node_survives_a_restart(night):
    night.cluster.stop("n2", "agent")
    night.cluster.wait(40)
    with night.stopped("n1"):
        pass
    assert [incident["end"] for incident in night.incidents()] == [None]


def test_io_that_fails_on_working_paths_is_an_incident(night):
    failing = {"n2": UsableFacts(failing_io={WRITES: [night.hosts.wwids["vm-02"]]})}
    with patch.object(AuditEvidence, "facts", lambda _, kind: failing if kind is UsableFacts else {}):
        night.cluster.get("/v1/audit?refresh=1")  # the facts are read again only when a report changes
        night.cluster.wait(40)
    (incident,) = night.incidents("--guest=102")
    (stopped,) = night.json("incidents", "show", incident["id"])["stopped_io"]
    assert (incident["code"], stopped["failed_seconds"]) == ("io-failing", within_a_poll(40))


def test_filters_accept_printed_names_and_report_unknown_ones(night):
    night.fail("CT0")
    for option in ("--guest=VM 102", "--guest=102 (db1)", "--guest=VM 102 (db1)", "--part=controller CT0", "--lun=LUN vm-01"):
        assert night.whats(option) == ["controller CT0 down"], option
    for option in ("--guest=db9", "--node=n9", "--part=CT9", "--lun=vm-09"):
        assert "check the spelling" in night.cluster.run("incidents", option).stderr, option
    for option in ("--guest=db1", "--node=N2", "--part=ct1", "--lun=vm-01"):
        assert "check the spelling" not in night.cluster.run("incidents", "--until=1h", option).stderr, option


def test_a_ticket_names_changed_luns_and_counts_stopped_io_once(night):
    night.fail("n1-hba0", "n2-hba0")
    night.fail("n1-hba1", seconds=40)
    night.fail("n2-hba1")
    night.restore()
    incidents = night.incidents()
    assert [incident["subject"]["id"].partition("@")[0] for incident in incidents] == ["fabric", "fabric"]
    for incident in incidents:  # the repair of either fabric would have ended the outage
        detail = night.json("incidents", "show", incident["id"])
        assert any("changed vm-01, vm-02" in step["message"] for step in detail["before"])
        assert [lun["queued_seconds"] + lun["failed_seconds"] for lun in detail["stopped_io"]] == [within_a_poll(65)] * 4
    assert night.totals()["101"]["stopped_seconds"] == within_a_poll(65)


def test_the_cabling_is_not_an_incident():
    with running_night("group-address") as night:
        assert night.whats() == []


def test_folded_events_do_not_use_up_the_limit(night):
    for _ in range(2):
        night.fail("CT0.FC0")
        night.restore()
    latest = night.cluster.run("events", "--since=1h", "--part=CT0", "--limit=3")
    first = night.cluster.run("events", "--since", latest.stderr.split()[-1], "--part=CT0", "--limit=3")
    rest = night.cluster.run("events", "--since", first.stderr.split()[-1], "--part=CT0", "--limit=9")
    whole = night.cluster.run("events", "--since=1h", "--part=CT0", "--limit=1000")
    assert len(first.stdout.splitlines()) == 3 and first.stdout + rest.stdout == whole.stdout and "more events" not in rest.stderr
    assert latest.stdout.splitlines() == whole.stdout.splitlines()[-3:] and "earlier events" not in whole.stderr
