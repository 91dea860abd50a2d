"""Commands in the agent's texts: code with a copy button, and never a user's text."""

from typing import Any

import pytest
from playwright.sync_api import expect

from scripts.cluster.nodes import Cluster

SHOW = """async ([message, options]) => {
  const { messageView } = await import("/static/widgets/command.js");
  document.getElementById("sample")?.remove();
  const element = messageView(message, { id: "sample" }, options);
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
        (f"Run `{RETIRE}`", {"copy": False}, f"Run {RETIRE}", []),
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
