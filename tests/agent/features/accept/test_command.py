"""`pathmesh accept` against complete agents in virtual time."""

import contextlib
import json
import re
import shlex

import pytest

from agent.cli.client import AgentClient
from agent.cli.errors import ApiError
from agent.cli.root import root
from scripts.cluster.san_sample import configure
from tests.agent.cluster.problems.two_agents import problems
from tests.agent.cluster.san.setups.admin import Admin, targets
from tests.agent.cluster.san.setups.cluster import NODES, POLL_SECONDS, virtual_cluster
from tests.agent.cluster.san.setups.hosts import Hosts
from tests.agent.features.accept.listing import SETTLED, acceptances
from tests.agent.features.incidents.night import Night, running_night
from tests.support.command_line import runner

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("checked_steps")]


def audit_warnings(night):
    checks = night.cluster.get("/v1/audit?refresh=0")["checks"]
    return [(check["code"], item) for check in checks for item in check["warnings"] if not item["accepted"]]


def paste(night, hint):
    [command] = re.findall("`pathmesh (accept [^`]+)`", hint)
    return night.json(*shlex.split(command))


def refused(night, *words):
    """Return the message of a refused acceptance, which must not have written anything."""
    before = acceptances(night)
    result = night.cluster.run("accept", *words, "--reason", "x", check=False)
    assert result.returncode == 1, result.stdout
    assert acceptances(night) == before
    return " ".join(result.stderr.split())


def post(night, body, query=""):
    client = AgentClient(str(night.cluster._settings["n1"].api.socket), 60)
    return json.loads(client.request("POST", f"/v1/acceptances{query}", body=body).body)


def assert_clean(night):
    night.cluster.wait(SETTLED)
    assert problems(night) == []
    night.cluster.run("check")
    night.cluster.run("audit")


@contextlib.contextmanager
def running(**options):
    with virtual_cluster() as cluster:
        hosts = Hosts(cluster.directory, len(NODES), 2, **options)
        hosts.write()
        with cluster.running():
            configure(cluster.run, hosts)
            cluster.wait(SETTLED)
            yield Night(cluster, hosts)


@pytest.mark.parametrize("setup", ["me5-iscsi", "nvme-tcp"])
def test_two_commands_accept_a_removed_cable_and_a_later_failure_is_reported(setup):
    with running_night(setup) as night:
        night.fail("n2-hba1", vanish=True, seconds=SETTLED)
        admin = Admin(night.cluster, night.hosts.wiring)
        parts = [part for part in targets(night.hosts.wiring) if (answer := admin.ask([part])) and answer["answer"] != "yes"]
        [problem] = problems(night)
        preview = night.json("accept", problem["id"], "--dry-run")
        assert [item["nodes"] for item in preview["silenced"]] == [["n2"]] and acceptances(night) == []

        first = paste(night, problem["hint"])
        assert first["remaining"] == preview["remaining"] and first["edit"]
        uncovered = {item["id"] for code, item in audit_warnings(night) if code != "host-problem"}  # the LUNs are still recovering
        assert uncovered == {item["id"] for item in first["remaining"]}
        announced = [item["problem"] or item["id"] for item in first["remaining"]]
        assert shlex.split(first["next_command"])[2:-2] == announced
        assert {item["problem"] for item in first["remaining"]} - {None, *(item["id"] for item in problems(night))}, "one is not listed yet"
        assert [night.json("status", name)["id"] for name in announced] == announced
        assert night.json(*shlex.split(first["next_command"])[1:], "--dry-run")["silenced"], "the IDs work while the LUNs are recovering"
        night.cluster.wait(SETTLED)
        assert {item["id"] for item in problems(night)} == {item["problem"] for item in first["remaining"]} - {None} != set()
        night.cluster.run(*shlex.split(first["next_command"])[1:])
        assert_clean(night)
        admin.list_parts()
        assert parts and all((admin.ask([part]) or {}).get("answer") != "yes" for part in parts)

        night.fail(f"n2+{night.hosts.wiring.controllers[0]}", seconds=SETTLED)
        assert [item["nodes"] for item in problems(night)] == [["n2"]]
        assert night.cluster.run("check", check=False).returncode


def test_failures_errors_and_array_ports_are_refused_and_not_offered():
    with running_night("me5-iscsi") as night:

        def refusal():
            [problem] = problems(night)
            assert "pathmesh accept" not in problem["hint"]
            messages = [refused(night, item["id"]) for code, item in audit_warnings(night) if code == "host-problem"]
            assert messages
            return problem, refused(night, problem["id"])

        night.fail("n2-hba1")
        assert re.search(r"still exists.*`echo 1 > /sys/block/sd\w+/device/delete` on n2", refusal()[1])
        night.restore(seconds=SETTLED)

        night.fail("vm-01", vanish=True)
        problem, message = refusal()
        assert "is an error" in message
        assert "pathmesh accept" not in night.cluster.run("status", problem["id"]).stdout
        night.restore(seconds=SETTLED)

        night.fail(night.hosts.array_ports[0].name, vanish=True)
        problem, message = refusal()
        [command] = re.findall("`pathmesh (san forget [^`]+)`", problem["hint"])
        assert command in message
        night.cluster.run(*shlex.split(command))
        night.cluster.wait(SETTLED)
        assert problems(night) == []
        assert "no problem or warning has the ID" in refused(night, problem["id"])


def test_only_the_problem_that_was_shown_is_accepted():
    with running_night() as night:
        night.fail("n2-hba1", vanish=True)
        [problem] = problems(night)
        shown = post(night, {"ids": [problem["id"]]}, "?dry_run=true")["shown"]
        with pytest.raises(ApiError, match="reason is required"):
            post(night, {"ids": [problem["id"]], "shown": shown})
        night.restore(seconds=SETTLED)
        night.hosts.luns = 5
        night.hosts.write()
        night.cluster.wait(2 * POLL_SECONDS)
        night.cluster.run("lun", "add", night.hosts.wwids["vm-05"], "--alias", "vm-05")
        night.cluster.wait(SETTLED)
        night.fail("n2-hba1", vanish=True)
        assert [item["id"] for item in problems(night)] == [problem["id"]]
        with pytest.raises(ApiError) as error:
            post(night, {"ids": [problem["id"]], "shown": shown, "reason": "x"})
        assert error.value.code == "accept-changed" and acceptances(night) == []

        port = night.hosts.array_ports[0]
        night.fail(port.name, vanish=True)
        assert len(problems(night)) == 2
        plan = night.json("accept", problem["id"], "--reason", "one cable")
        night.cluster.wait(SETTLED)
        [other] = [item for item in problems(night) if item["cause"]]
        assert other["nodes"] == ["n1", "n2"]
        assert any(item["message"].startswith("problem ") for item in plan["remaining"])


def test_a_failed_path_that_remains_is_listed_once():
    def unacceptable(night, name):
        return [item["message"] for item in night.json("accept", name, "--dry-run")["remaining"] if item["id"] is None]

    with running_night("pure-fc") as night:
        night.fail("n2-hba1", vanish=True, seconds=SETTLED)
        [lost] = problems(night)
        night.fail("CT0.FC0", seconds=SETTLED)
        [port] = [item for item in problems(night) if item["id"] != lost["id"]]
        listed = unacceptable(night, lost["id"])
        assert f"problem {port['id']}: {port['message']}" in listed
        assert not any("a path has failed" in message for message in listed)

        plan = night.json("accept", lost["id"], "--reason", "one cable")
        night.cluster.wait(SETTLED)
        assert {item["id"] for item in problems(night)} <= {port["id"], *(item.get("problem") for item in plan["remaining"])}


def test_an_acceptance_expires_and_is_listed_until_then():
    with running_night("me5-iscsi") as night:
        night.fail("n2-hba1", vanish=True)
        night.cluster.run("san", "maintenance", "n2/10.0.2.2", "on", "--even-if-unsafe")
        [planned] = problems(night)
        assert "is not a warning" in refused(night, planned["id"])
        night.cluster.run("san", "maintenance", "n2/10.0.2.2", "off")
        night.cluster.run("san", "maintenance", "10.0.2.200:3260", "on", "--even-if-unsafe")
        assert "which is in maintenance" in refused(night, problems(night)[0]["id"])
        night.cluster.run("san", "maintenance", "10.0.2.200:3260", "off")

        [(_, repeated)] = audit_warnings(night)
        plan = night.json("accept", repeated["id"], "--expires", "5m", "--reason", "new card \x1b[2J")
        uncovered = [item["id"] for item in plan["remaining"]]
        first = night.json("accept", *uncovered, "--expires", "5m", "--dry-run")["silenced"][0]
        assert "when it expires" in first["ends"] and first["ends_keys"] == ["uncovered", "at-the-latest"]
        [listed] = acceptances(night)
        assert (listed["kind"], listed["by"], listed["nodes"], len(listed["ids"])) == ("paths", "n1", ["n2"], 4)
        assert listed["person"] and listed["expires"] > listed["since"]
        assert "\x1b" not in night.cluster.run("accept", "--list").stdout
        assert night.cluster.run("-o", "tsv", "accept", "--list").stdout.splitlines()[-1].startswith(f"{listed['id']}\tpaths\t")
        assert listed["expires"] in refused(night, "--revoke", listed["id"])

        night.fail(f"n2+{night.hosts.wiring.controllers[0]}", vanish=True, seconds=SETTLED)
        [second] = [item for item in problems(night) if "pathmesh accept" in item["hint"] and item["code"] == "common-cause"]
        assert "would become permanent" in refused(night, second["id"])
        night.restore(f"n2+{night.hosts.wiring.controllers[0]}", seconds=300)
        assert [item["code"] for item in problems(night)] == ["common-cause"] and acceptances(night) == []


def test_setups_and_warnings_of_the_audit_are_accepted_together_and_revoked():
    with running(unzoned=["n2-hba1"]) as night:
        (night.cluster.directory / "n2/etc/conf.d/local.conf").write_text("defaults {\n no_path_retrys 5\n}\n")
        night.cluster.run("audit", "--refresh", check=False)
        ids = [item["id"] for item in problems(night) if item["severity"] == "warning"]
        ids += [item["id"] for code, item in audit_warnings(night) if code in ("local-file-broken", "single-point-of-failure")]
        assert "no problem or warning" in refused(night, *ids, "0badc0de")
        night.cluster.run("accept", *ids, "--reason", "test node")
        assert_clean(night)

        listed = acceptances(night)
        assert {item["kind"] for item in listed} == night.cluster.get("/v1/status")["acceptances"].keys() == {"paths", "san", "audit"}
        assert "cannot be revoked" in refused(night, "--revoke", *(item["id"] for item in listed))
        revocable = {item["id"] for item in listed if not item["irrevocable"]}
        night.cluster.run("accept", "--revoke", *revocable, "--dry-run")
        assert acceptances(night) == listed
        night.cluster.run("accept", "--revoke", *revocable)
        assert {item["id"] for _, item in audit_warnings(night)} >= revocable


def test_accepted_warnings_expire_and_the_history_describes_them():
    with running(unzoned=["n2-hba1"]) as night:
        (night.cluster.directory / "n2/etc/conf.d/local.conf").write_text("defaults {\n no_path_retrys 5\n}\n")
        night.cluster.run("audit", "--refresh", check=False)
        ids = {item["id"] for code, item in audit_warnings(night) if code in ("local-file-broken", "single-point-of-failure")}
        edit = night.json("accept", *ids, "--expires", "2m", "--reason", "test node")["edit"]
        night.cluster.wait(90)
        assert {item["kind"] for item in acceptances(night) if item["expires"]} >= {"san", "audit"}
        assert ids.isdisjoint(item["id"] for _, item in audit_warnings(night))
        [name] = [item["id"] for item in acceptances(night) if item["kind"] == "audit"]
        assert f"acceptance {name} made: " in night.cluster.run("config", "history", f"san/accepted/{name}").stdout
        assert re.search(r"revokes acceptance \w{8}: .*no_path_retrys", night.cluster.run("config", "revert", edit, "--dry-run").stderr)

        night.cluster.wait(45)
        assert acceptances(night) == [] and ids <= {item["id"] for _, item in audit_warnings(night)}
        assert night.cluster.get("/v1/history", on="n2")["edits"][0]["reason"] == "the acceptance has expired"
        assert not [key for key in night.cluster.get("/v1/dump", on="n2")["san_keys"] if key.startswith("san/accepted/")]


def test_an_acceptance_of_paths_is_not_shown_after_they_have_all_returned():
    with running() as night:
        night.fail("n2-hba1", vanish=True, seconds=SETTLED)
        night.cluster.run("accept", problems(night)[0]["id"], "--reason", "cable removed")
        night.cluster.wait(60)
        assert len(acceptances(night)) == 1 and night.cluster.get("/v1/luns/vm-01/paths")["nodes"]["n2"]["acked"]
        night.restore("n2-hba1", seconds=120)
        assert acceptances(night) == [] and night.cluster.get("/v1/luns/vm-01/paths")["nodes"]["n2"]["acked"] is None


def test_a_changed_disk_and_contradicting_labels_need_their_own_commands():
    with running() as night:
        for number, port in enumerate(night.hosts.array_ports[:3]):
            night.cluster.run("san", "label", port.address, "--controller", f"C{number}")
        [contradiction] = [item for _, item in audit_warnings(night) if "san confirm" in item["cure"]]
        assert "san confirm" in refused(night, contradiction["id"])

        file = night.cluster.directory / "n2/luns.toml"
        file.write_text(file.read_text().replace('"FlashArray"', '"Other"'))
        night.cluster.wait(2 * POLL_SECONDS)
        ids = [item["id"] for item in problems(night) if item["code"] == "product-differs"]
        repeated = [item["id"] for _, item in audit_warnings(night) if "product-differs" in item["evidence"]]
        assert ids and repeated and all("lun confirm-disk" in refused(night, name) for name in (*ids, *repeated))


@pytest.mark.parametrize("line", ["", "a", "--list a", "--list --revoke", "--revoke", "--revoke a --expires 1d"])
def test_wrong_usage_is_reported_without_an_agent(line):
    assert runner().invoke(root, ["--socket", "/nonexistent", "accept", *line.split()]).exit_code == 2
