"""`san ok-to-stop` and the audit with agents in virtual time that poll so rarely that only a request shows them a new fault."""

import json
from functools import partial
from typing import Any

import pytest

from apply.simulated.lun_file import parse_host
from scripts.cluster.san import SimulatedSan
from tests.agent.cluster.san.setups.nodes import virtual_nodes

pytestmark = pytest.mark.slow


def test_a_yes_is_based_on_a_new_poll_and_a_weakness_can_be_accepted() -> None:
    with virtual_nodes(2, {"multipath": {"poll_interval_ms": 600_000}}) as cluster:
        wait_for = partial(cluster.wait_for, every=0.5)
        san = SimulatedSan(cluster.directory, nodes=2, luns=2, guests=True)
        san.write()
        with cluster.running():
            n1, n2 = cluster.nodes

            def ask(*arguments: str) -> Any:
                done = n1.run("san", "ok-to-stop", *arguments, "-o", "json", check=False)
                result = json.loads(done.stdout)
                assert (done.returncode == 0) == (result["answer"] == "yes"), done
                return result

            def becomes(answer: str, part: str = "CT1") -> None:
                route = f"/v1/san/ok-to-stop?parts={part}&settle=0&confirm=true"
                wait_for(f"the answer is {answer}", lambda: n1.get(route)["answer"] == answer, 40)

            luns = "".join(f"wwid: {wwid}\n\talias {name}\n\n" for name, wwid in san.wwids.items())
            n1.run("config", "apply", "-", stdin=f"defaults: global\n\tlearn-window 0\n\n{luns}")
            n1.run("config", "rollout", "--wait", "60")
            n2.stop()
            assert ask("CT1", "--settle", "0")["answer"] == "unknown"
            n2.start_agent()
            result = ask("CT1", "--wait", "--settle", "1", "--max-wait", "40")
            assert (result["answer"], result["confirmed"]) == ("yes", True) and "only the hosts' paths" in result["scope"]
            assert "is named" in n1.run("san", "ok-to-stop", "CT", check=False).stderr

            # No periodic scan is due, so only the request can reveal this user.
            original, header = n2.luns.read_text(), f'wwid = "{san.wwids["vm-01"]}"\n'
            dev = parse_host(original.encode(), n2.luns)[0][0].paths[0].dev
            n2.luns.write_text(original.replace(header, f'{header}direct = "{dev}"\nopen = true\n'))
            n2.ask_host("show daemon")  # the simulator reads its file at each command
            processes = cluster.directory / "n2/multipathd.sock.host/proc"
            wait_for("the path is open", lambda: any(link.readlink().name == dev for link in processes.glob("*/fd/*")))
            assert n1.get("/v1/san/ok-to-stop?parts=CT0&settle=0&confirm=true")["answer"] == "no"

            san.fail("n2+CT0")
            san.write()
            becomes("no")
            lost = ask("CT1")["would_lose"]
            assert {(entry["node"], entry["name"]) for entry in lost} == {("n2", "vm-01"), ("n2", "vm-02")}
            assert lost[0]["guests"]["running"]

            san.restore()
            san.write()
            assert ask("CT1", "--wait", "--settle", "1", "--max-wait", "40")["answer"] == "yes"
            assert "failed or returned less than 3600 s ago" in ask("CT1", "--settle", "3600")["reasons"][-1]

            n1.run("san", "maintenance", "CT0", "on", "--even-if-unsafe", "--dry-run")
            assert not n1.get("/v1/dump")["san_keys"]
            n1.run("san", "maintenance", "CT0", "on", "--even-if-unsafe")
            assert "in maintenance" in ask("CT1", "--settle", "0")["reasons"][0]
            after = "/v1/san/ok-to-stop?parts=CT1&settle=0&after=CT0&returned=true"
            assert n1.get(after)["answer"] == "unknown"  # the links of n1 have not changed
            assert n1.get(f"{after}&since=3600")["answer"] == "yes"
            assert [ask("CT0", "--settle", "0", "--check", command)["answer"] for command in ("true", "false")] == ["yes", "unknown"]
            assert ask("CT1", "--after", "CT0", "--settle", "0", "--max-wait", "0")["reasons"] == ["controller CT0 has not gone down yet"]

            for port in san.array_ports:  # with these labels, n2 reaches only one controller
                n1.run("san", "label", port.address, "--controller", "right" if port.name == "CT1.FC1" else "left")
            n1.run("san", "maintenance", "left", "off")
            n1.run("san", "confirm", "labels", f"array@{port.address}", "--reason", "checked")
            san.fail("n2+CT1.FC1", vanish=True)
            san.write()
            becomes("no", "left")
            for name in san.wwids:
                n1.run("lun", "accept", name, "--node", "n2", "--reason", "one cable")

            def warnings() -> list[str]:
                return [item["hint"] for item in n2.get("/v1/status")["findings"] if item["code"] == "single-point-of-failure"]

            def reported_by_both() -> list[Any]:
                audited = [item for item in n1.get("/v1/san/audit")["findings"] if item["in_status"] and len(item["luns"]) == 2]
                return audited if any("pathmesh accept " in hint for hint in warnings()) else []

            [weakness] = wait_for("n1 audits the weakness that n2 warns about", reported_by_both, 40)
            assert "n2 depends on controller left" in n2.run("doctor", check=False).stdout
            assert n1.run("accept", weakness["id"], check=False).returncode == 2
            n1.run("accept", weakness["id"], "--reason", "one cable", "--dry-run")
            assert f"san/accepted/{weakness['id']}" not in n1.get("/v1/dump")["san_keys"]
            n1.run("accept", weakness["id"], "--reason", "one cable")
            wait_for("the warning is gone", lambda: not warnings(), 40)
            assert "one cable" in n2.run("accept", "--list").stdout and ask("left")["answer"] == "no"
            n1.run("accept", weakness["id"], "--revoke")
            wait_for("the warning is back", warnings, 40)
