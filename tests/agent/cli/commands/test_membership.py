"""Membership commands: maintenance, reachability, leaving and the feature level."""

import json
from collections.abc import Callable
from typing import Any

import pytest
from click.testing import Result

Run = Callable[..., Result]


def answers(fake_agent: Any, path: str, body: Any) -> None:
    """Set the agent's response for this path, with and without a dry run."""
    fake_agent.answers |= {path: body, f"{path}?dry_run=true": body}


def row(name: str, **sees: str) -> dict[str, Any]:
    return {"node": name, "state": "online", "age_seconds": 0.1, "unheard": [], "unreached": [], "sees": sees}


REACH = {
    "nodes": [row("n1", n1="self", n2="ok"), row("n2", n1="unheard", n2="self")],
    "one_way": [{"hears": "n1", "unheard": "n2"}],
    "cut": [],
    "problems": ["n1 receives messages from n2, but n2 receives none from n1"],
    "failures": [],
}
LEVEL = {"level": 1, "highest": 1, "members": [{"name": "n1", "level": 2}, {"name": "n2", "level": None}]}


def test_maintenance_begins_and_ends(run: Run, fake_agent: Any) -> None:
    found = {"reason": "HBA", "since": "2026-07-03T12:46:00Z", "expires": "2026-07-03T14:46:00Z", "author": "n1", "person": None}
    answers(fake_agent, "/v1/members/n2/maintenance", {"name": "n2", "maintenance": found, "edit": "aa:1", "dry_run": False})
    result = run("node", "maintenance", "n2", "on", "--expires", "2h", "--reason", "HBA")
    assert (result.exit_code, result.stderr) == (0, "maintenance of n2 is on until 2026-07-03T14:46:00Z\n")
    assert fake_agent.requests == [("PUT", "/v1/members/n2/maintenance")]
    assert fake_agent.bodies[-1] == {"on": True, "expires_seconds": 7200, "reason": "HBA"}
    assert json.loads(run("node", "maintenance", "n2", "on", "--json").stdout)["maintenance"] == found
    answers(fake_agent, "/v1/members/n2/maintenance", {"name": "n2", "maintenance": None, "edit": None, "dry_run": False})
    assert run("node", "maintenance", "n2", "off").stderr == "n2 is not in maintenance: nothing to change\n"
    assert "nothing was written" in run("node", "maintenance", "n2", "off", "--dry-run").stderr
    assert fake_agent.requests[-1] == ("PUT", "/v1/members/n2/maintenance?dry_run=true")


def test_ending_maintenance_has_no_expiry(run: Run, fake_agent: Any) -> None:
    result = run("node", "maintenance", "n2", "off", "--expires", "2h")
    assert result.exit_code == 2 and fake_agent.requests == []


def test_members_in_maintenance_are_marked(run: Run, fake_agent: Any) -> None:
    entry = {"name": "n2", "role": "editor", "state": "joined", "liveness": "offline", "endpoints": [], "actor": "aa", "age_seconds": None}
    fake_agent.answers["/v1/members"] = {"members": [{**entry, "maintenance": {"reason": ""}}]}
    assert "joined (maintenance)" in run("node", "members").stdout
    assert "\tjoined\t" in run("node", "members", "-o", "tsv").stdout


def test_reachability_is_shown_as_a_matrix(run: Run, fake_agent: Any) -> None:
    fake_agent.answers["/v1/members/reach"] = REACH
    result = run("node", "reach")
    assert result.stdout.splitlines() == ["NODE  n1       n2", "n1    -        ok", "n2    unheard  -"]
    assert result.stderr == "n1 receives messages from n2, but n2 receives none from n1\n"
    assert run("node", "reach", "-o", "tsv").stdout.splitlines()[1:] == ["n1\tn1\tself", "n1\tn2\tok", "n2\tn1\tunheard", "n2\tn2\tself"]
    assert json.loads(run("node", "reach", "--json").stdout) == REACH


def test_a_large_cluster_shows_only_the_exceptions(run: Run, fake_agent: Any) -> None:
    names = [f"n{n:02}" for n in range(40)]
    nodes = [row(a, **{b: "self" if a == b else "cut" if (a, b) == ("n03", "n07") else "ok" for b in names}) for a in names]
    fake_agent.answers["/v1/members/reach"] = {"nodes": nodes, "problems": []}
    assert run("node", "reach").stdout.splitlines() == ["NODE  DOES NOT SEE", "n03   n07 (cut)"]
    assert len(run("node", "reach", "-v").stdout.splitlines()) == 41
    fake_agent.answers["/v1/members/reach"] = {"nodes": [row(a, **dict.fromkeys(names, "ok")) for a in names], "problems": []}
    result = run("node", "reach")
    assert (result.stdout, result.stderr) == ("", "all nodes see each other\n")


def test_leaving(run: Run, fake_agent: Any) -> None:
    errors = [{"code": "in-use", "message": "LUN a is mounted", "hint": "it goes when it is free"}]
    purged = {"state": "teardown", "errors": errors}
    answer = {"left": "n1", "known_by": ["n2", "n3"], "purged": purged, "warnings": ["this is the only node"], "dry_run": False}
    answers(fake_agent, "/v1/leave", answer)
    result = run("leave", "--purge", "--timeout", "7")
    assert result.exit_code == 0 and fake_agent.bodies[-1] == {"purge": True, "wait_seconds": 7}
    assert result.stderr.splitlines() == [
        "warning: this is the only node",
        "warning: LUN a is mounted",
        "  step: it goes when it is free",
        "n1 has left the cluster (received by n2,n3). "
        "Keep its agent running until `pathmesh apply` reports no postponed removal, and stop it then.",
    ]
    for finished in (None, {"state": "not-applicable", "errors": []}):
        answers(fake_agent, "/v1/leave", {**answer, "purged": finished})
        assert run("leave", "--purge").stderr.endswith("Stop its agent now.\n")
    assert json.loads(run("leave", "--json").stdout)["left"] == "n1"
    assert fake_agent.bodies[-1] == {"purge": False, "wait_seconds": 20}
    assert "would leave" in run("leave", "--dry-run").stderr and fake_agent.requests[-1] == ("POST", "/v1/leave?dry_run=true")


def test_the_level(run: Run, fake_agent: Any) -> None:
    answers(fake_agent, "/v1/cluster/level", LEVEL)
    result = run("cluster", "level")
    assert result.stdout.splitlines() == ["NODE  HIGHEST LEVEL", "n1    2", "n2    -"]
    assert "at feature level 1" in result.stderr and fake_agent.requests == [("GET", "/v1/cluster/level")]
    assert run("cluster", "level", "-o", "tsv").stdout.startswith("member\tspeaks\n"), "TSV keeps its column names"
    assert run("cluster", "level", "--raise", "2", "--reason", "all new").stderr == "the feature level is now 2\n"
    assert fake_agent.bodies[-1] == {"level": 2, "reason": "all new"} and fake_agent.requests[-1] == ("PUT", "/v1/cluster/level")
    assert "nothing was written" in run("cluster", "level", "--raise", "2", "--dry-run").stderr
    assert json.loads(run("cluster", "level", "--json").stdout) == LEVEL


def test_the_effects_of_a_level_are_shown_before_it_is_raised(run: Run, fake_agent: Any) -> None:
    settings = [{"option": "no-path-retry", "now": "queue", "then": "5"}, {"option": "failback", "now": None, "then": "10"}]
    warning = {"severity": "info", "message": "for all ports", "key": "defaults", "option": "", "hint": ""}
    luns = [{"wwid": "360", "alias": "pool-a", "settings": settings}]
    changes = {"luns": luns, "more_luns": 7, "sections": ["wwid/361"], "warnings": [warning]}
    answers(fake_agent, "/v1/cluster/level", LEVEL | {"changes": changes})
    output = run("cluster", "level", "--raise", "2").stderr.splitlines()
    assert output[:2] == ["pool-a: no-path-retry 5 instead of queue, failback 10", "and 7 more LUNs"]
    assert "wwid/361" in output[2] and "for all ports" in output[3] and output[-1] == "the feature level is now 2"
    assert [path.partition("?")[2] for _, path in fake_agent.requests] == ["dry_run=true", ""]
    output = run("cluster", "level", "--raise", "2", "--dry-run").stderr.splitlines()
    assert output[0].startswith("pool-a: ") and "nothing was written" in output[-1]


@pytest.mark.parametrize("wanted", ["0", "x", "-1"])
def test_a_level_is_a_number(run: Run, fake_agent: Any, wanted: str) -> None:
    assert run("cluster", "level", "--raise", wanted).exit_code == 2 and fake_agent.requests == []
