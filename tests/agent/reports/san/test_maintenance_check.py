"""A new maintenance of a part needs a yes of `ok-to-stop`. The agents are complete, and time is virtual."""

from datetime import datetime

import click
import pytest

from agent.cli.commands.san import maintenance
from tests.agent.cluster.problems.site import running_site

pytestmark = pytest.mark.slow

START = ("san", "maintenance", "CT0", "on")
END = ("san", "maintenance", "CT0", "off")


def is_on(site):
    return any(part["maintenance"] for part in site.cluster.get("/v1/san")["parts"])


def hours(window):
    return round((datetime.fromisoformat(window["expires"]) - datetime.fromisoformat(window["since"])).total_seconds() / 3600)


def assert_refused(site, *options):
    result = site.run(*START, *options)
    assert (result.returncode, is_on(site)) == (1, False) and "--even-if-unsafe" in result.stderr
    return " ".join(result.stderr.split())


def test_only_a_yes_or_consent_starts_a_maintenance(monkeypatch):
    with running_site(nodes=2) as site:
        site.settle(30)
        answer = site.json(*START)
        assert (answer["check"]["answer"], answer["check"]["confirmed"], hours(answer["maintenance"])) == ("yes", True, 24)
        assert site.json(*START)["edit"] is None
        assert hours(site.json("node", "maintenance", "n2", "on")["maintenance"]) == 24
        assert site.json("node", "maintenance", "n2", "on", "--expires", "never")["maintenance"]["expires"] is None
        site.run("node", "maintenance", "n2", "off")

        site.hosts.fail("n2+CT1.FC0", "n2+CT1.FC1")
        site.settle(15)
        extended = site.json(*START, "--expires", "30s")
        assert extended["edit"] and extended["check"]["answer"] == "no"
        site.settle(35)
        assert "vm-02 on n2 (guests: VM 102" in assert_refused(site), "a maintenance that has expired is not extended"
        assert_refused(site, "--dry-run")
        assert_refused(site, "--quiet", "-o", "json")
        assert site.run(*START, "--even-if-unsafe").returncode == 0 and is_on(site)
        site.run(*END)

        def decline(*_, **__):
            raise click.Abort

        monkeypatch.setattr(maintenance, "is_interactive", lambda: True)
        monkeypatch.setattr(click, "confirm", decline)
        assert site.run(*START).returncode != 0 and not is_on(site)
        monkeypatch.setattr(click, "confirm", lambda *_, **__: True)
        assert_refused(site, "--dry-run")
        assert site.run(*START).returncode == 0 and is_on(site)


def test_a_part_that_is_down_needs_no_yes_unless_a_silent_node_may_use_it():
    with running_site(nodes=2) as site:
        site.hosts.fail("CT0", "n2+CT1.FC0", "n2+CT1.FC1")
        site.settle(15)
        answer = site.json(*START)
        assert answer["check"]["answer"] == "unknown" and is_on(site)
        site.run(*END)

        site.hosts.restore()
        site.hosts.fail("n1+CT0.FC0", "n1+CT0.FC1", "n2+CT1.FC0", "n2+CT1.FC1")
        site.settle(15)
        assert "ok to stop? no" in assert_refused(site)
        site.cluster.stop("n2", "agent")
        site.cluster.wait(25)
        assert "ok to stop? cannot tell" in assert_refused(site)


@pytest.mark.parametrize("has_seen_failure", [True, False])
def test_a_silent_node_does_not_block_the_maintenance_of_a_part_that_is_down(has_seen_failure):
    with running_site(nodes=2) as site:
        if has_seen_failure:
            site.hosts.fail("CT0", "n2+CT1.FC0", "n2+CT1.FC1")
            site.settle(15)
        site.cluster.stop("n2", "agent")
        site.cluster.wait(25)
        if not has_seen_failure:
            assert "ok to stop? cannot tell" in assert_refused(site)
            site.hosts.fail("CT0")
            site.hosts.write()
            site.cluster.wait(35)
        assert site.json(*START)["check"]["answer"] == "unknown" and is_on(site)
