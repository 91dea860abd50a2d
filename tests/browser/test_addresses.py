"""The search fields follow the address, also while they have the focus."""

from typing import Any

from playwright.sync_api import expect

FIELDS = [
    ("guests", "q", "Guest, node, LUN"),
    ("multipath", "q", "LUN, guest"),
    ("incidents", "q", "Exact name or ID"),
    ("events", "object", "LUN, section"),
    ("events", "q", "Text"),
    ("history", "key", "LUN, storage or section"),
    ("history", "q", "eason"),
]
TYPE_AND_LEAVE = """async (field) => {
  field.focus();
  document.execCommand("insertText", false, "typed");
  location.hash = "#/tasks";
  await new Promise((resolve) => addEventListener("hashchange", resolve, { once: true }));
}"""


def test_a_focused_field_follows_a_bookmark_and_the_back_button(cluster: Any, visit: Any) -> None:
    page = visit(cluster.nodes[0], allowed=("status of 404",)).page  # nothing has these names
    guest = {"id": 1, "name": "a", "node": "n1", "state": "healthy", "luns": [], "lun_names": [], "healthy_on": [], "current": True}
    page.route("**/v1/guests", lambda route: route.fulfill(json={"guests": [guest], "gaps": []}))
    page.clock.install()
    home = page.url.partition("#")[0]
    for panel, parameter, label in FIELDS:
        page.goto(f"{home}#/{panel}?{parameter}=first")
        field = page.locator(f"[data-panel={panel}]").get_by_placeholder(label)
        expect(field).to_have_value("first")
        field.focus()
        page.goto(f"{home}#/{panel}?{parameter}=second")
        expect(field).to_have_value("second")
        page.go_back()
        expect(field).to_have_value("first")
        expect(field).to_be_focused()

        field.evaluate(TYPE_AND_LEAVE)
        page.clock.run_for(1000)
        assert page.url == f"{home}#/tasks", f"a text that was typed in {panel} has changed the address of another panel"
