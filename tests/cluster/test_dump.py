"""The dump of real agents: its schema and the example commands in docs/how-to/scripting.md."""

import json
import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

import msgspec
import pytest

from agent import __version__
from agent.base.access.name_service import user_name
from agent.responses.dump import DumpJson
from scripts.cluster.nodes import Cluster, Node, running, wait_for
from scripts.cluster.sample import LUN_A, LUN_B, device, write_luns

pytestmark = pytest.mark.slow
DOCS = Path(__file__).parents[2] / "docs"
HOW_TO = (DOCS / "how-to/scripting.md").read_text()


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    """The first of two nodes. The second has a failed path and a drop-in that was modified outside Pathmesh."""
    cluster = Cluster(tmp_path_factory.mktemp("dump"), 2)
    first, second = cluster.nodes
    write_luns(first)
    write_luns(second)
    with running(cluster):
        second.run("lun", "add", LUN_A, "--alias", "vmpool-a", "--reason", "ticket 4711")
        wait_for("applied", lambda: first.get("/v1/rollout")["done"])
        (second.etc / "conf.d" / "90-pathmesh.conf").write_text("# mine\n")
        second.ask_host(f"fail path {device(0, 1)}")
        for path, body in (("wwids", {"wwid": LUN_B}), ("storages", {"id": "san", "type": "multipath"})):
            assert first.ask("POST", f"/v1/config/{path}", body, if_match=first.ask("GET", "/v1/config").digest).status == 200
        wait_for("one fails", lambda: [each["state"] for each in first.get("/v1/rollout")["nodes"]] == ["applied", "failed"])
        wait_for("the path", lambda: any(each["failed_paths"] for each in first.get("/v1/nodes/n2/maps")["maps"]))
        yield first


def test_the_dump_matches_its_schema_and_contains_no_secret(node: Node, check_failure: Any) -> None:
    token = node.ask("POST", "/v1/members/tokens", {}).json["token"]
    text = node.run("dump").stdout
    dump = msgspec.json.decode(text, type=DumpJson)
    assert {*json.loads(text), "unavailable"} == set(DumpJson.__annotations__)
    published = json.loads((DOCS / "reference/dump.schema.json").read_text())["$defs"]["Dump"]["properties"]
    assert all(published[section]["description"] for section in DumpJson.__annotations__)
    assert all(dump[section] for section in ("events", "history", "rollout", "storages", "findings")) and dump["maps"]["nodes"][1]["maps"]
    secrets = [re.findall(r"secret = (.+)", file.read_text())[0] for file in (node.directory / "keys").iterdir()]
    assert not [secret for secret in (*secrets, token) if secret in text]
    assert json.loads(node.run("dump", "--section", "versions").stdout).keys() == {"versions"}
    check_failure(node.run("dump", "--section", "map", check=False), "no section 'map'", "maps", status=2)


def test_the_five_documented_queries_work(node: Node, tmp_path: Path) -> None:
    if not shutil.which("jq") and os.environ.get("PATHMESH_REQUIRE_TOOLS") != "1":
        pytest.skip("jq is not installed")
    dump = node.get("/v1/dump?sections=all")

    def answer(line: str) -> str:
        (tmp_path / "dump.json").write_text(json.dumps(dump))
        return subprocess.run(["sh", "-c", line], cwd=tmp_path, stdout=subprocess.PIPE, text=True, check=True).stdout

    last_path, users, yesterday, not_applied, versions = re.findall(r"^n1# (jq .*)", HOW_TO, re.MULTILINE)
    assert answer(last_path) == "vmpool-a on n2\n"
    assert answer(users) == "storage san\nn1: not known\nn2: not known\n"
    assert re.fullmatch(r"n2 \(online\) failed: foreign-or-edited-file: .*90-pathmesh.conf.*\n", answer(not_applied))
    assert re.fullmatch(rf"(n[12]: pathmesh {re.escape(__version__)}, multipath-tools 0[\d.]+\n){{2}}", answer(versions))
    [wall] = [edit["wall"] for edit in dump["history"]["edits"] if edit["reason"] == "ticket 4711"]
    for days in range(3):
        dump["status"]["generated"] = f"{datetime.fromisoformat(wall) + timedelta(days):%Y-%m-%dT%H:%M:%SZ}"
        assert (f"{wall} {user_name(os.geteuid())}@n2: wwid/{LUN_A} (ticket 4711)\n" in answer(yesterday)) == (days == 1)
