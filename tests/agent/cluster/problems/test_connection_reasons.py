"""The status, `doctor` and `node reach` give the same reason for a failed connection. Time is virtual."""

import pytest

from agent.cluster.diagnosis.connections import connection_advice, explain_failures
from agent.cluster.diagnosis.last_outage import as_error
from gossip.peers.failure_detector import PeerStatus
from gossip.wire.failures import Connected, ConnectionFailure, FailureReason
from store.codes.advice import Advice, text_of
from store.codes.finding import finding
from store.codes.hints import commands_in
from store.codes.maps import REPORTER_OFFLINE
from tests.agent.cluster.problems.site import running_site

ENDPOINT = "tcp://192.0.2.2:7946"


def explained(reason, endpoint=ENDPOINT, status=PeerStatus.OFFLINE, **details):
    return explain_failures("n1", {"n2": ConnectionFailure(reason, endpoint, **details)}, lambda _: status)["n2"]


def test_each_reason_has_its_own_step_and_only_a_fitting_cause():
    hints = {reason: explained(reason).step for reason in FailureReason}
    assert len(set(hints.values())) == len(FailureReason)
    assert [reason for reason, hint in hints.items() if "firewall" in hint] == ["no-answer", "refused"]
    assert [reason for reason, hint in hints.items() if "MTU" in hint] == ["repeated-silence"]


@pytest.mark.parametrize(("endpoint", "arguments"), [(ENDPOINT, "8972 192.0.2.2"), ("tcp://[2001:db8::2]:7946", "8952 2001:db8::2")])
def test_the_ping_fills_a_jumbo_frame(endpoint, arguments):
    assert commands_in(explained(FailureReason.REPEATED_SILENCE, endpoint).step) == [f"ping -c 3 -M do -s {arguments}"]


@pytest.mark.parametrize(("address", "size", "standard_size"), [("192.0.2.2", 8972, 1472), ("2001:db8::2", 8952, 1452)])
def test_the_ping_for_a_host_name_tests_the_address_of_the_connection(address, size, standard_size):
    step = explained(FailureReason.REPEATED_SILENCE, "tcp://n2.example:7946", address=address).step
    assert commands_in(step) == [f"ping -c 3 -M do -s {size} {address}"] and f"size {standard_size} " in step


def test_a_failure_at_a_remembered_address_also_shows_the_failed_lookup():
    failure = explained(FailureReason.REFUSED, "tcp://n2.example:7946", address="192.0.2.2", lookup_error="no answer in time")
    assert "192.0.2.2" in failure.message and "no answer in time" in failure.message
    assert "getent ahosts n2.example" in commands_in(failure.step)


def test_a_refusal_by_an_online_peer_suggests_a_duplicate_address_and_no_start():
    step = explained(FailureReason.REFUSED, status=PeerStatus.ONLINE).step
    assert "no other host has this address" in step and "Start" not in step
    assert "Start" in explained(FailureReason.REFUSED).step


def test_a_missing_route_may_be_a_firewalls_answer():
    _, message, step = explained(FailureReason.NO_ANSWER, error="No route to host")
    assert "No route to host" in message and "no answer" not in message and "rejects" in step


def test_a_reason_replaces_no_special_advice():
    failure = explained(FailureReason.SILENT)
    silence = finding(REPORTER_OFFLINE, hint=Advice.of("Restore the paths"), nodes=["n2"])
    assert connection_advice(silence, ["n2"], {"n2": failure}).text == f"Restore the paths. {failure.message}. {text_of(failure.step)}"


def test_a_reason_replaces_the_general_advice_after_an_outage_too():
    failure = explained(FailureReason.HANDSHAKE_FAILED)
    text = connection_advice(as_error(finding(REPORTER_OFFLINE, nodes=["n2"])), ["n2"], {"n2": failure}).text
    assert text.startswith("Restore the paths") and text.endswith(failure.step) and "Start the host" not in text


@pytest.mark.slow
def test_every_interface_shows_the_reason_and_it_changes_no_problem_id():
    with running_site() as site:
        for _ in range(3):
            site.cluster.report_failure("n1", "n2", Connected(ENDPOINT, follows_stall=True))
        site.cluster.wait(1)
        assert site.json("node", "reach")["nodes"][0]["sees"] == {"n1": "self", "n2": "unheard", "n3": "ok"}
        assert [item["hint"] for item in site.json("doctor")["findings"]] == [explained(FailureReason.REPEATED_SILENCE).step]

        site.cluster.stop("n2", "agent")
        site.cluster.stop("n3", "agent")
        site.settle()
        [before] = site.problems()
        site.cluster.report_failure("n1", "n2", ConnectionFailure(FailureReason.REFUSED, ENDPOINT))
        site.cluster.wait(1)
        [after] = site.problems()
        _, message, hint = explained(FailureReason.REFUSED)
        assert after["id"] == before["id"] and after["hint"].startswith(f"{message}. {hint}")
        assert f"{message}. {hint}" in " ".join(site.run("node", "reach").stderr.split())
        assert any(message in item["message"] and item["hint"] == hint for item in site.json("doctor")["findings"])
