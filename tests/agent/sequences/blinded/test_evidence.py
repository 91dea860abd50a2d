"""Only evidence ends a harm, and a planned reboot needs none beyond the stop of its users."""

import json

import pytest

from store.codes.table import HANGS_IO, STOPS_IO
from tests.agent.sequences.blinded.runs import ask
from tests.agent.sequences.blinded.site import LUN, OTHER_LUN, PORTS, HostLun, new_site

pytestmark = pytest.mark.slow


def answer(site, question, node="n1"):
    return ask(site, node, [question])[question]


def end_maintenance(site, node="n2", on="n1"):
    """Return the hint of each obstacle by its code. The maintenance ends if there is none."""
    result = site.nodes[on].run("node", "maintenance", node, "off", "--wait=20", "--json", check=False)
    return {item["code"]: item["hint"] for item in json.loads(result.stdout)["waiting_for"]} if result.returncode else {}


def test_a_rolling_reboot_alerts_nobody_and_needs_no_option():
    with new_site() as site:
        site.luns["n1"][LUN].user = "guest"
        site.luns["n2"][OTHER_LUN].user = "program"
        with site.running(with_alerts=True):
            for node, other in (("n1", "n2"), ("n2", "n1")):
                site.cluster.run("node", "maintenance", node, "on", on=other)
                site.luns[node][LUN].user = site.luns[node][OTHER_LUN].user = "none"
                site.luns[other][LUN].user = "guest"
                site.show(12)
                for lun in site.luns[node].values():  # the shutdown takes the links down before the agent stops
                    lun.down = tuple(PORTS)
                site.show(3)
                with site.rebooting(node):
                    site.cluster.wait(45)
                    assert (answer(site, "check", other), answer(site, "ok-to-stop", other)) == ("OK", "yes")
                    for lun in site.luns[node].values():
                        lun.down = ()
                site.cluster.wait(12)
                assert not end_maintenance(site, node, on=other)
            site.cluster.wait(45)
            assert not site.alerts and answer(site, "check") == "OK"


@pytest.mark.parametrize("evidence", ["path", "stopped-guest", "boot", "moved-guest", "retired-node"])
def test_the_last_reported_error_of_a_guest_ends_with_evidence(evidence):
    with new_site() as site:
        lun = site.luns["n2"][LUN]
        lun.user = "guest"
        with site.running():
            site.cluster.run("node", "maintenance", "n2", "on")
            lun.down = tuple(PORTS)
            site.show(12)
            site.take_away("stop" if evidence in ("moved-guest", "retired-node") else "stop-multipathd", "n2")
            site.cluster.wait(20)
            status = site.cluster.run("status", check=False).stdout
            assert answer(site, "check") == "CRITICAL" and "last reported" in status and "VM 102" in status, status
            match evidence:
                case "path":
                    lun.down = ()
                    site.write()
                    site.take_away("restart-multipathd", "n2")
                case "stopped-guest":
                    lun.user = "none"
                    site.write()
                    site.take_away("restart-multipathd", "n2")
                case "boot":
                    with site.cluster.restart("n2"):
                        site.boots["n2"] += 1
                case "moved-guest":
                    site.luns["n1"][LUN] = HostLun("guest", guest_id=102)
                case "retired-node":
                    site.cluster.run("node", "retire", "n2")
            site.show(35)
            assert answer(site, "check") == "OK", site.cluster.run("status", check=False).stdout


def test_a_silent_node_keeps_the_outage_that_it_saw_before_multipathd_stopped():
    with new_site() as site:
        site.luns["n2"][LUN].user = "program"
        with site.running():
            site.luns["n2"][LUN].down = tuple(PORTS)
            site.show(12)
            for action in ("stop-multipathd", "kill"):
                site.take_away(action, "n2")
                site.cluster.wait(20)
            [silence] = [each for each in site.cluster.get("/v1/status")["problems"] if each["code"] == "reporter-offline"]
            assert (silence["severity"], len(silence["last_reported"])) == ("error", 1)
            assert silence["last_reported"][0]["code"] in STOPS_IO | HANGS_IO


@pytest.mark.parametrize("evidence", ["stopped-guest", "stopped-guest-after-restart", "boot"])
def test_the_error_of_a_guest_ends_while_multipathd_stays_down(evidence):
    def has_guest_without_disk():
        return "Guest without a disk" in site.cluster.get("/v1/check?node=n2")["summary"]

    with new_site() as site:
        site.luns["n2"][LUN].user = "guest"
        with site.running():
            site.luns["n2"][LUN].down = tuple(PORTS)
            site.show(12)
            site.cluster.run("node", "maintenance", "n2", "on")
            site.take_away("stop-multipathd", "n2")
            site.cluster.wait(12)
            if evidence == "stopped-guest-after-restart":
                site.take_away("restart", "n2")
                site.cluster.wait(12)
            assert has_guest_without_disk()
            if evidence == "boot":
                with site.cluster.restart("n2"):
                    site.boots["n2"] += 1
                    site.end_processes("n2")
            else:
                site.end_processes("n2")
            site.cluster.wait(35)
            assert not has_guest_without_disk() and answer(site, "check") == "OK"


@pytest.mark.parametrize(("dead", "ending"), [((LUN,), "stopped-guest"), ((LUN,), "own-map"), ((LUN, OTHER_LUN), "link")])
def test_the_error_of_a_dead_path_device_outlasts_the_map_beside_it(dead, ending):
    with new_site() as site:
        luns = site.luns["n2"]
        luns[LUN].user = "guest"
        with site.running():
            site.cluster.run("node", "maintenance", "n2", "on")
            luns[LUN].fields["direct"] = "sdaa"
            site.show(150)  # only a second scan confirms the use of a path device
            for wwid in dead:
                luns[wwid].down = ("CT0",)
            site.show(12)
            if ending != "own-map":
                site.take_away("restart-multipathd", "n2")  # it creates no map for a LUN whose path device is open
            if ending == "link":
                other = luns.pop(OTHER_LUN)
            site.show(35)
            assert "direct-path-down" in site.cluster.run("check", check=False).stdout
            if ending == "stopped-guest":
                luns[LUN] = HostLun()
            elif ending == "link":
                luns[OTHER_LUN] = other
                other.down = ()
            luns[LUN].down = ()
            site.show(100)
            assert answer(site, "check") == "OK", site.cluster.run("status", check=False).stdout


def test_a_failed_lun_keeps_its_guests_while_its_node_is_offline():
    with new_site() as site:
        site.luns["n2"][LUN].user = "guest"
        with site.running():
            for luns in site.luns.values():
                luns[LUN].down = tuple(PORTS)
            site.show(12)
            site.take_away("stop", "n2")
            site.cluster.wait(20)
            assert "VM 102 (db2) on n2 (last reported)" in " ".join(site.cluster.run("lun", "show", LUN).stdout.split())
            problems = site.cluster.get("/v1/status")["problems"]
            assert [each["severity"] for each in problems if each["code"] == "reporter-offline"] == ["error"]


@pytest.mark.parametrize(
    ("ending", "mode"), [("return", "monitor"), ("accept", "monitor"), ("accept", "manage"), ("unused", "monitor"), ("nodes", "manage")]
)
def test_the_end_of_a_maintenance_waits_for_a_lun_that_another_node_uses(ending, mode):
    with new_site(mode=mode) as site:
        site.luns["n1"][LUN].user = "guest"
        with site.running():
            if mode == "manage":
                site.cluster.run("lun", "add", LUN)
                site.cluster.wait(12)
            site.cluster.run("node", "maintenance", "n2", "on")
            with site.rebooting("n2"):
                lun = site.luns["n2"].pop(LUN)
            site.cluster.wait(12)
            hint = end_maintenance(site)["lun-absent"]
            match ending:
                case "return":
                    site.luns["n2"] = {LUN: lun, **site.luns["n2"]}
                case "accept":
                    site.cluster.run(*hint.split("`")[1].split()[1:])
                case "unused":
                    site.luns["n1"][LUN].user = "none"
                case "nodes":
                    site.cluster.run("lun", "set", LUN, "nodes=n1")
            site.show(35)
            assert not end_maintenance(site)


def test_a_lun_that_was_detached_before_the_reboot_is_not_awaited():
    with new_site() as site:
        site.luns["n1"][LUN].user = "guest"
        with site.running():
            site.cluster.run("node", "maintenance", "n2", "on")
            del site.luns["n2"][LUN]
            site.show(12)
            with site.rebooting("n2"):
                pass
            site.cluster.wait(12)
            assert not end_maintenance(site)
