"""Commands in the agent's texts: code with a copy button, and never a user's text."""

from typing import Any

import pytest
from playwright.sync_api import expect

from scripts.cluster.nodes import Cluster
from tests.browser.navigation import open_panel
from tests.browser.problems import problem, reporting, step

SHOW = """async ([message, options]) => {
  const { commandView } = await import("/static/widgets/command.js");
  document.getElementById("sample")?.remove();
  const element = commandView(message, { id: "sample" }, options);
  document.querySelector(".panel:not([hidden])").prepend(element);
  return [element.textContent, [...element.querySelectorAll(".command code")].map((code) => code.textContent)];
}"""
RETIRE = "pathmesh lun retire vm-01"


def test_only_the_agents_commands_can_be_copied(cluster: Cluster, visit: Any, accessible: Any) -> None:
    page = visit(cluster.nodes[0], permissions=["clipboard-read", "clipboard-write"]).page
    quoting = "pathmesh san label 'a  b' --name ''"
    for message, options, shown, commands in (
        ("Set `no_path_retry queue` or `strict`, then run `lsblk`", {}, "Set no_path_retry queue or strict, then run lsblk", ["lsblk"]),
        ("The node's log (`journalctl -k`) isn't empty", {}, "The node's log (journalctl -k) isn't empty", ["journalctl -k"]),
        (f"no LUN is named '`{RETIRE}`'", {}, f"no LUN is named '`{RETIRE}`'", []),
        (f"VM `{RETIRE}` hangs. Run `dmesg`", {"literals": [f"`{RETIRE}`"]}, f"VM `{RETIRE}` hangs. Run dmesg", ["dmesg"]),
        ("Port a`b is down. Run `dmesg`", {}, "Port a`b is down. Run dmesg", ["dmesg"]),
        ("Edit /a/`ls x`, and run `dmesg`", {}, "Edit /a/`ls x`, and run dmesg", ["dmesg"]),
        ("Edit /a `ls x, and run `/bin/ls -l`", {}, "Edit /a `ls x, and run /bin/ls -l", ["/bin/ls -l"]),
        (f"Run `{RETIRE}`", {"copy": False}, f"Run {RETIRE}", []),
        (f"Run `{RETIRE}` or `lvs`", {"steps": [step(f"Run `{RETIRE}`", "quoted")]}, f"Run {RETIRE} or lvs", ["lvs"]),
        (f"Run `{RETIRE}`", {"steps": [step(f"Run `{RETIRE}`")]}, f"Run {RETIRE}", [RETIRE]),
        (f"Run `{quoting}`", {}, f"Run {quoting}", [quoting]),
    ):
        assert page.evaluate(SHOW, [message, options]) == [shown, commands]
    page.locator("#sample").get_by_role("button", name="Copy").press("Enter")
    expect(page.locator("#notices")).to_contain_text("Copied")
    assert page.evaluate("navigator.clipboard.readText()") == quoting
    accessible(page)

    # A message can arrive before the labels that it quotes.
    page.evaluate(SHOW, [f"Check the port `{RETIRE}`, and run `dmesg`", {}])
    port = {"id": "fc:1", "kind": "array-port", "name": f"`{RETIRE}`", "state": "up", "label": {"name": f"`{RETIRE}`"}}
    san = {"parts": [port | dict.fromkeys(("paths", "paths_down", "luns", "nodes"), 0)], "links": [], "causes": [], "proposals": []}
    page.route("**/v1/san", lambda route: route.fulfill(json=san))
    page.evaluate("location.hash = '#/san'")
    expect(page.locator("#sample .command")).to_have_text(["dmesg"])
    expect(page.locator(".san-part")).to_contain_text([f"`{RETIRE}`"])
    with pytest.raises(AssertionError, match="backtick"):
        accessible(page)


def test_a_mount_point_that_reads_like_a_step_stays_text(cluster: Cluster, visit: Any) -> None:
    message = f"/srv/a. Run `{RETIRE}` now is read-only"
    step = f"Unmount /srv/a. Run `{RETIRE}` now, and read `dmesg`"
    report = cluster.nodes[0].get("/v1/audit?refresh=0")
    report["checks"][0]["not_checked"] = [{"where": "n1", "reason": message, "cure": step}]
    report["checks"][0]["notes"] = [{"where": "n1", "text": message, "detail": False}]
    page = visit(cluster.nodes[0], routes={"**/v1/audit*": report} | reporting([problem(1, message=message, hint=step)])).page
    expect(page.locator(".line-title")).to_have_text(message)
    for name in ("overview", "audit"):
        open_panel(page, name)
        panel = page.locator(f"[data-panel={name}]")
        expect(panel).to_contain_text(message)
        expect(panel.locator(".command", has_text="dmesg")).to_have_count(1)
        expect(page.locator("code", has_text=RETIRE)).to_have_count(0)
