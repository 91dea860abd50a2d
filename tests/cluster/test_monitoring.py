"""The check command and metrics of three agents, and the shipped rules and dashboard on a real Prometheus."""

import json
import re
import signal
import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

import pytest

from agent.reports.metrics import METRICS
from scripts.cluster.nodes import Cluster, Node, running, wait_for
from scripts.cluster.patience import patient
from scripts.cluster.ports import free_ports
from scripts.cluster.sample import LUN_A, LUN_B, path_id, write_luns
from tests.agent.reports.scrapes import DASHBOARD, PROBLEM_RULES, promtool, tool
from tests.cluster.agents import run

pytestmark = pytest.mark.slow


def fetch(address: str, path: str = "/metrics") -> tuple[int, str]:
    with closing(HTTPConnection(address, timeout=patient(20))) as connection:
        connection.request("GET", path)
        answer = connection.getresponse()
        return answer.status, answer.read().decode()


def listen(node: Node) -> str:
    return str(node.settings["metrics"]["listen"])


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[list[Node]]:
    cluster = Cluster(tmp_path, 3)
    taken = {port for node in cluster.nodes for port in node.ports}
    for node, port in zip(cluster.nodes, set(free_ports(12)) - taken, strict=False):
        node.settings = {"metrics": {"listen": f"127.0.0.1:{port}"}}
        node.prepare()
        write_luns(node)
    with running(cluster):
        for words in (
            "defaults set learn-window=0",
            f"lun add {LUN_A} --alias pool-a",
            f"lun add {LUN_B} --alias pool-b",
            "storage add multipath san",
            "config rollout --wait 60",
        ):
            assert run(cluster.nodes[0], words)[0] == 0, words
        for node in cluster.nodes:
            wait_for("all is well", lambda node=node: "OK - 2 LUNs healthy on 3 nodes | luns=2;;;0 " in run(node, "check")[1])
        yield cluster.nodes


def test_check_and_metrics_report_a_failed_path(nodes: list[Node], tmp_path: Path) -> None:
    n1, n2, n3 = nodes
    usable = re.compile(r'^pathmesh_lun_paths_usable\{alias="pool-a".* (\S+)$', re.MULTILINE)
    assert usable.findall(fetch(listen(n2))[1]) == ["2.0"]
    began = time.monotonic()
    n2.ask_host("fail path sda")
    wait_for("another node's check warns", lambda: run(n1, "check")[0] == 1, 5)
    warned = time.monotonic()
    assert usable.findall(fetch(listen(n2))[1]) == ["1.0"]
    print(f"check after {warned - began:.2f} s, metric after {time.monotonic() - began:.2f} s")
    done = n1.run("check", check=False)
    assert done.returncode == 1 and done.stdout.startswith("PATHMESH WARNING - pool-a on n2: a path has failed. One path left (1 of 2)")
    assert path_id(n2, 1) in done.stdout and done.stdout.endswith(" paths_min=1;;;0\n")
    assert usable.findall(run(n1, "metrics")[1]) == ["2.0"]
    assert {each["labels"]["node"] for each in json.loads(run(n1, "metrics --json")[1])["metrics"]} == {"n1"}
    assert fetch(listen(n1), "/v1/status")[0] == 404

    parts = {"--node n2": 1, "--node n3": 0, "--lun pool-a": 1, "--lun pool-b": 0, "--lun pool-a --node n1": 0, "--storage san": 1}
    parts |= {"--storage san --node n3": 0, "--lun none": 3, "--node none": 3, "--storage none": 3}
    assert {part: run(n1, f"check {part}")[0] for part in parts} == parts
    *luns, whole = run(n1, "check --checkmk")[1].splitlines()
    assert whole.startswith('1 "Pathmesh" luns=2|')
    lines = [re.fullmatch(r'(\d) "Pathmesh LUN (\w+)" \S+\|paths_min=(\d) .+', line) for line in luns]
    assert [line and line.groups() for line in lines] == [("1", LUN_A, "1"), ("0", LUN_B, "2")]

    run(n1, "node maintenance n2 on")
    for words in ("check", "check --node n2", "check --node n2 --checkmk"):
        status, line = run(n1, words)
        assert status == 0 and "skipped because of maintenance: n2" in line

    file = tmp_path / "pathmesh.prom"
    assert run(n3, f"metrics --file {file}")[0] == 0 and usable.findall(file.read_text()) == ["2.0"]
    assert [run(n3, f"metrics --file {tmp_path}/{name}")[0] for name in ("a.txt", "none/a.prom")] == [2, 1]
    assert n3.stop() == 0
    assert run(n3, f"metrics --file {file}")[0] == 3 and file.read_text().endswith("\npathmesh_up 0\n")
    wait_for("the report of n3 is stale", lambda: run(n1, "check --lun pool-b")[0] == 3)

    with socket.create_server(("127.0.0.1", int(listen(n3).partition(":")[2]))):
        n3.start_agent()
        wait_for("the port conflict is reported", lambda: "(metrics-failed)" in run(n3, "check")[1])
    assert run(n3, "leave")[0] == 0
    status, line = run(n3, "check --node n3")
    assert status == 3 and "(left)" in line
    assert set(re.findall(r"_status\{.* (\S+)", run(n3, "metrics")[1])) == {"3.0"}


class Prometheus:
    """A client for the API of a running Prometheus."""

    def __init__(self, address: str) -> None:
        self.address = address

    def ask(self, what: str, **query: str) -> Any:
        status, text = fetch(self.address, f"/api/v1/{what}?{urlencode(query)}")
        assert status == 200, (query, text)
        return json.loads(text)["data"]

    def query(self, expression: str, **more: str) -> Any:
        return self.ask("query", query=expression, **more)["result"]

    def rules(self) -> dict[str, Any]:
        return {rule["name"].removeprefix("Pathmesh"): rule for group in self.ask("rules")["groups"] for rule in group["rules"]}

    def alerts(self) -> set[tuple[str, str]]:
        """Return the name and node of each firing or pending alert."""
        return {(name, alert["labels"].get("node", "")) for name, rule in self.rules().items() for alert in rule["alerts"]}

    def raises(self, *alerts: tuple[str, str]) -> None:
        wait_for(f"the alerts {alerts}", lambda: self.alerts() >= set(alerts), 40, 0.2)


@pytest.fixture
def prometheus(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Prometheus]:
    program, targets = tool("prometheus"), [listen(node) for node in request.getfixturevalue("nodes")]
    address, file = f"127.0.0.1:{free_ports(1)[0]}", tmp_path / "prometheus.yml"
    job = {"job_name": "pathmesh", "scrape_interval": "1s", "static_configs": [{"targets": targets}]}
    file.write_text(json.dumps({"global": {"evaluation_interval": "500ms"}, "rule_files": [str(PROBLEM_RULES)], "scrape_configs": [job]}))
    options = [f"--config.file={file}", f"--storage.tsdb.path={tmp_path / 'tsdb'}", f"--web.listen-address={address}", "--log.level=warn"]
    with subprocess.Popen([program, *options]) as process:
        try:
            wait_for("Prometheus is ready", lambda: fetch(address, "/-/ready")[0] == 200, 60)
            yield Prometheus(address)
        finally:
            process.kill()


def check_dashboard(prometheus: Prometheus) -> None:
    """Assert that every variable has values and the panels have data."""
    [found] = prometheus.query("count by (cluster) (pathmesh_up)")
    dashboard = json.loads(DASHBOARD.read_text().replace("$cluster", found["metric"]["cluster"]).replace("$node", ".*"))
    for variable in dashboard["templating"]["list"][1:]:
        [(series, label)] = re.findall(r"^label_values\((.+), (\w+)\)$", variable["query"])
        assert prometheus.ask(f"label/{label}/values", **{"match[]": series})
    for panel in dashboard["panels"]:
        for target in panel["targets"]:
            if re.search("affected_guest|problem_reason", target["expr"]):  # these hosts have no guests; see test_problem_rules.py
                continue
            series = wait_for(panel["title"], lambda target=target: prometheus.query(target["expr"]))
            assert set(re.findall(r"{{(\w+)}}", target.get("legendFormat", ""))) <= series[0]["metric"].keys()


def test_rules_and_dashboard_on_a_real_prometheus(prometheus: Prometheus, nodes: list[Node]) -> None:
    _, n2, n3 = nodes
    wait_for("each cell is there once", lambda: len(prometheus.query("pathmesh_lun_paths_usable == 2")) == 6, 60, 0.2)
    wait_for("no rule finds anything", lambda: not any(prometheus.query(rule["query"]) for rule in prometheus.rules().values()))
    n2.ask_host("fail path sda")
    prometheus.raises(("Warning", ""))
    assert prometheus.alerts() <= {("Warning", ""), ("AuditWarnings", "")}
    check_dashboard(prometheus)
    promtool("check", "metrics", text=fetch(listen(n2))[1])

    n2.ask_host("fail path sdb")
    n3.stop("host", signal.SIGKILL)
    prometheus.raises(("Error", ""))
    assert run(n2, "leave")[0] == 0
    n3.stop()
    prometheus.raises(("AgentDown", ""))
    rules = prometheus.rules()
    assert prometheus.query(rules["MetricsOld"]["query"].replace("time()", "(time() + 301)"))
    assert {rule["health"] for rule in rules.values()} == {"ok"}


def test_promtool_accepts_the_rules() -> None:
    promtool("check", "rules", str(PROBLEM_RULES))


def test_the_shipped_files_use_only_existing_metrics() -> None:
    assert set(re.findall(r"pathmesh_(\w+)", PROBLEM_RULES.read_text() + DASHBOARD.read_text())) <= METRICS.keys()
