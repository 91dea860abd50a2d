"""A real agent whose files cannot be read, as on a host that has lost its boot LUN."""

import signal
import sys

import pytest

from scripts.cluster.nodes import Cluster, wait_for
from tests.support import watched_agent

WWID = "3600a098038303053453f463045727a41"
LUNS = f"""
[[lun]]
wwid = "{WWID}"
vendor = "NETAPP"
product = "LUN C-Mode"
size_bytes = 1073741824
path = [{{dev = "sda"}}, {{dev = "sdb"}}]
"""
QUERIES = ("/v1/status", "/v1/check", "/metrics", "/v1/nodes", "/v1/guests", "/v1/san", "/v1/events", f"/v1/luns/{WWID}")


def wait_until_applied(node, text):
    drop_in = node.etc / "conf.d/90-pathmesh.conf"
    wait_for("the apply", lambda: text in drop_in.read_text() and node.get("/v1/nodes/n1")["apply"]["state"] == "in-sync")


@pytest.fixture
def watched(tmp_path, hook, mailbox):
    """Yield a running node, and the receivers of its webhook and its mails."""
    receiver, box = hook(), mailbox()
    url_file = tmp_path / "webhook"
    url_file.touch(0o600)
    url_file.write_text(receiver.url)
    cluster = Cluster(tmp_path, 1, settings={"alerts": {"webhook": url_file, "smtp": box.address, "program": "/bin/true"}})
    [node] = cluster.nodes
    settings = node.directory / "pathmesh.toml"
    settings.write_text(settings.read_text().replace("[alerts]", '[alerts]\nmail_to = ["root"]'))
    node.luns.write_text(LUNS)
    try:
        node.start_host()
        node.run("init", "--manage", "--cluster", "demo")
        node.start_agent(prefix=(sys.executable, watched_agent.__file__))
        node.agent.send_signal(signal.SIGUSR1)
        yield node, receiver, box
    finally:
        node.stop(signal_number=signal.SIGKILL)
        cluster.stop()


@pytest.mark.slow
def test_the_event_loop_uses_no_disk_and_an_outage_is_reported_without_one(watched):
    node, receiver, box = watched
    node.run("lun", "add", WWID, "--alias", "first")
    wait_until_applied(node, "first")
    node.run("lun", "set", WWID, "alias=second", "no-path-retry=queue")
    wait_until_applied(node, "second")
    for path in ("/v1/doctor", "/v1/render", "/v1/audit", "/v1/dump?sections=all", "/v1/incidents"):
        node.get(path)
    node.luns.write_text(f'{LUNS}mount = "/data"\n')
    wait_for("the mount is seen", lambda: "mount:/data" in str(node.get("/v1/dump?sections=maps")))
    assert receiver.got == box.got == [], "the first delivery must work without the disk too"

    node.agent.send_signal(signal.SIGUSR2)
    for device in node.ask_host("show paths raw format %d").split():
        node.ask_host(f"fail path {device}")
    assert "disk-hangs" in [finding["code"] for finding in node.get("/v1/doctor")["findings"]]
    wait_for("the webhook", lambda: any(alert["severity"] == "error" for alert in receiver.got), 20)
    wait_for("the mail", lambda: box.got, 20)
    assert [path for path in QUERIES if node.ask("GET", path).status != 200] == []
    node.stop("host")
    wait_for("the loss of multipathd", lambda: "daemon-down" in str(node.get("/v1/status")))
    assert watched_agent.TOUCHED not in node.log("agent")
