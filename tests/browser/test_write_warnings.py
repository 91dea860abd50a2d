"""Every write of the page shows the warnings that its command prints."""

import json
import re
from collections.abc import Iterator
from typing import Any, NamedTuple

from playwright.sync_api import Page, expect

from agent.web.static_files import STATIC
from scripts.cluster.nodes import Cluster, Node, wait_for
from scripts.cluster.san import SimulatedSan
from tests.browser.configuration_panel import DEVICE, go, option, save

UNREPLICATED = "no other node has this change yet, because none is reachable. They receive it when they reconnect."
TRIAL_ENDED = "status of (404|422)"
WRITERS = {
    "audit_acceptances.js",
    "configuration/writes.js",
    "conflicts/card.js",
    "history/revert.js",
    "nodes/maintenance.js",
    "san/label_dialog.js",
    "san/maintenance.js",
    "tasks/dialogs.js",
    "trials/card.js",
    "widgets/accept_form.js",
}
SEND = """async ([method, path, options]) => {
  const { write } = await import("/static/api.js");
  return (await write(method, path, options)).body;
}"""


class Write(NamedTuple):
    """A request of one of the page's modules, and the warnings of the command that does the same."""

    module: str
    printed: set[str]
    method: str
    path: str
    options: dict[str, Any]


def digest(node: Node, path: str) -> str:
    return node.ask("GET", path).digest.strip('"')


def warnings_of(node: Node, command: str) -> set[str]:
    result = node.run(*command.split())
    return set(re.findall(r"^warning: (.*)", result.stderr + result.stdout, re.MULTILINE)) - {UNREPLICATED}


def writes(node: Node, san: SimulatedSan) -> Iterator[Write]:
    """Yield each write when the previous one has been made."""

    def dry_run(command: str) -> set[str]:
        return warnings_of(node, f"{command} --dry-run")

    def dry_run_once_known(fact: str, command: str) -> set[str]:
        """For a warning that depends on the node's report, which could otherwise arrive between the dry run and the write."""
        return wait_for(f"the node reports {fact}", lambda: dry_run(command))

    (conflict,) = node.get("/v1/conflicts")["conflicts"]
    body = {"dots": [side["dot"] for side in conflict["siblings"]], "value": {"alias": "renamed"}}
    value = node.directory / "value"
    value.write_text("alias renamed\n")
    yield Write(
        "conflicts/card.js", dry_run(f"resolve vm-03 --value {value}"), "POST", f"/v1/conflicts/{conflict['key']}/resolve", {"body": body}
    )

    body = {"changes": [{"key": f"wwid/{san.wwids['vm-04']}", "set": {"alias": "other"}}]}
    options = {"body": body, "digest": digest(node, "/v1/config")}
    yield Write("configuration/writes.js", dry_run("lun set vm-04 alias=other"), "POST", "/v1/config/edits", options)

    edit = node.get("/v1/history?limit=1")["edits"][0]["edit"]
    options = {"body": {}, "digest": digest(node, "/v1/config")}
    printed = dry_run_once_known("the new name", f"config revert {edit}")
    yield Write("history/revert.js", printed, "POST", f"/v1/history/{edit}/revert", options)

    value.write_text(DEVICE)
    options = {"text": DEVICE, "digest": digest(node, "/v1/overrides")}
    yield Write("configuration/writes.js", dry_run(f"overrides set {value}"), "PUT", "/v1/overrides", options)

    body = {"changes": [{"key": "defaults", "set": {"polling-interval": "7"}}]}
    started = node.ask("POST", "/v1/config/edits?canary=n1&soak=3600", body, if_match=node.ask("GET", "/v1/config").digest).json
    yield Write("trials/card.js", dry_run("config rollout --abort"), "POST", f"/v1/trials/{started['trial']['id']}/abort", {"body": {}})

    yield Write("tasks/dialogs.js", dry_run("lun rescan"), "POST", "/v1/tasks/rescan", {"body": {}})
    task = node.get("/v1/tasks")["tasks"][0]["id"]
    printed = warnings_of(node, f"task cancel {task}")  # a dry run does not wait for the other nodes
    task = node.ask("POST", "/v1/tasks/rescan", {}).json["task"]["id"]
    yield Write("tasks/dialogs.js", printed, "POST", f"/v1/tasks/{task}/cancel", {"body": {}})

    san.fail("CT0.FC0", vanish=True)
    san.write()
    accept = f"/v1/luns/{san.wwids['vm-01']}/accept"
    wait_for("a path is lost", lambda: b"remain usable" in node.ask("POST", f"{accept}?dry_run=true", {"nodes": ["n1"]}).body)
    yield Write("widgets/accept_form.js", dry_run("lun accept vm-01 --node n1"), "POST", accept, {"body": {"nodes": ["n1"]}})

    (node.directory / "etc/conf.d/local.conf").write_text("defaults {\n no_path_retrys 5\n}\n")
    checks = json.loads(node.run("audit", "--json", check=False).stdout)["checks"]
    [warning] = next(check["warnings"] for check in checks if check["code"] == "local-file-broken")
    node.run("accept", warning["id"], "--reason", "test")
    [accepted] = [item["id"] for item in node.get("/v1/acceptances")["acceptances"] if item["kind"] == "audit"]
    printed = dry_run(f"accept --revoke {accepted}")
    yield Write("audit_acceptances.js", printed, "POST", "/v1/acceptances/revoke", {"body": {"ids": [accepted]}})

    body = {"ports": ["CT1.FC1"], "controller": "CT0"}
    yield Write("san/label_dialog.js", dry_run("san label CT1.FC1 --controller CT0"), "POST", "/v1/san/labels", {"body": body})

    array = next(part["id"] for part in node.get("/v1/san")["parts"] if part["kind"] == "array")
    body = {"part": array, "on": True, "even_if_unsafe": True}
    yield Write("san/maintenance.js", dry_run(f"san maintenance {array} on --even-if-unsafe"), "PUT", "/v1/san/maintenance", {"body": body})

    printed = dry_run_once_known("its guests", "node maintenance n1 on")
    yield Write("nodes/maintenance.js", printed, "PUT", "/v1/members/n1/maintenance", {"body": {"on": True}})


def isolate_with_a_conflict(cluster: Cluster) -> None:
    n1, n2, n3 = cluster.nodes
    for node in (n1, n3):
        node.stop()
    n2.run("lun", "set", "vm-03", "no-path-retry=5")
    n2.stop()
    n1.start_agent()
    n1.run("lun", "set", "vm-03", "no-path-retry=6")
    n2.start_agent()
    wait_for("the conflict", lambda: n1.get("/v1/conflicts")["conflicts"])
    n2.stop()
    wait_for("n1 is alone", lambda: [node["state"] for node in n1.get("/v1/nodes")["nodes"]].count("online") == 1)


def words(text: str) -> str:
    """Return a text without the differences between a terminal and the page."""
    return " ".join(word for word in re.findall(r"\w+", text.lower()) if word != "and")


def close_notices(page: Page) -> None:
    page.locator(".notice button").evaluate_all("(buttons) => buttons.forEach((button) => button.click())")


def warnings_on(page: Page) -> list[str]:
    return [words(text) for text in page.locator(".notice[data-warning]").all_inner_texts()]


def test_the_walk_has_every_module_that_writes() -> None:
    writers = set()
    for path in STATIC.rglob("*.js"):
        name, text = path.relative_to(STATIC).as_posix(), path.read_text()
        if name not in ("api.js", "prefetch.js"):
            assert not re.search(r"(?<![.#\w])fetch\(", text), f"{name}: only `write` shows the warnings"
        calls = re.findall(r'(?<![.#\w])write\((?:"|\w+\.method).*', text)
        if any("dryRun: true" not in call and "/v1/overrides/check" not in call for call in calls):
            writers.add(name)
    assert writers == WRITERS


def check_that_the_dialog_of_a_node_shows_its_warnings_first(n1: Node, visit: Any) -> None:
    [printed] = wait_for("n3 reports its guests", lambda: warnings_of(n1, "node maintenance n3 on --dry-run"))
    page = visit(n1, "#/nodes?node=n3", loses=True).page
    page.locator(".node[data-node=n3]").get_by_role("switch").click()
    dialog = page.get_by_role("dialog")
    assert words(printed) in words(dialog.inner_text())
    dialog.get_by_role("button", name="Start").click()
    expect(page.locator(".notice", has_text="n3 is in maintenance")).to_be_visible()
    assert warnings_on(page) == [], "a confirmed warning is not repeated"
    page.close()
    assert n1.ask("PUT", "/v1/members/n3/maintenance", {"on": False}).status == 200


def test_each_write_shows_the_warnings_of_its_command(site: tuple[Cluster, SimulatedSan], visit: Any, accessible: Any) -> None:
    cluster, san = site
    n1 = cluster.nodes[0]
    check_that_the_dialog_of_a_node_shows_its_warnings_first(n1, visit)  # while the other nodes still run
    isolate_with_a_conflict(cluster)
    page = visit(n1, "#/configuration?part=defaults", loses=True, allowed=(TRIAL_ENDED,)).page
    walked = set()
    warned = set()
    for write in writes(n1, san):
        close_notices(page)
        page.evaluate(SEND, [write.method, write.path, write.options])
        shown = warnings_on(page)
        assert len(shown) == len(write.printed) + 1, (write.path, shown)
        for warning in (UNREPLICATED, *write.printed):
            # A command puts the section and the option before a finding.
            assert any(words(warning.rpartition(": ")[2]) in notice for notice in shown), write.path
        walked.add(write.module)
        if write.printed:
            warned.add(write.module)
    assert walked == WRITERS
    assert warned >= WRITERS - {"trials/card.js", "audit_acceptances.js"}
    accessible(page)

    go(page, "defaults")
    page.get_by_role("searchbox").fill("polling-interval")
    option(page, "polling-interval").fill("8")
    close_notices(page)
    save(page)
    expect(page.locator(".notice")).to_contain_text(["No other node has this change yet", "Saved, but so far only on this node."])
