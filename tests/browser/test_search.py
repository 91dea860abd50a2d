"""Searching in all panels, and copying WWIDs."""

from typing import Any

import pytest
from playwright.sync_api import expect

from scripts.cluster.sample import LUN_B, device


def test_a_device_is_found_in_each_panel(cluster: Any, visit: Any, accessible: Any) -> None:
    name = device(1, 1)
    page = visit(cluster.nodes[0], f"#/multipath?q={name}").page
    hits = page.locator(".hits:visible")
    expect(page.locator(".grid-row .lun-name")).to_have_text(["vmpool-b"])
    expect(hits).to_contain_text(f"is {name} on n1, n2, n3")
    accessible(page)
    page.evaluate("location.hash = '#/configuration?part=luns'")
    page.get_by_label("Name, WWID, array, node").fill(name)
    expect(page.locator(".lun-line .wwid")).to_have_text([LUN_B])
    page.evaluate("location.hash = '#/nodes?node=n2'")
    page.locator(".nodes").get_by_role("searchbox").fill(name)
    expect(page.locator(".map-name")).to_have_text(["vmpool-b"])
    expect(hits).to_contain_text(f"is {name} on n2")
    cluster.nodes[0].run("lun", "set", LUN_B, "comment=sought")
    page.evaluate(f"location.hash = '#/events?object={name}'")
    expect(page.locator(".event").first).to_contain_text("vmpool-b")
    page.evaluate("location.hash = '#/history'")
    page.get_by_role("combobox", name="LUN, storage or section").press_sequentially("vnpool-b")
    hits.get_by_role("button", name="vmpool-b").click()
    page.wait_for_url(lambda url: url.endswith(f"key={LUN_B}"))


@pytest.mark.nightly
def test_a_wwid_is_marked_in_its_row_and_copied_from_a_hit(cluster: Any, visit: Any) -> None:
    page = visit(cluster.nodes[0], f"#/multipath?q=naa.{LUN_B[1:]}", permissions=["clipboard-read", "clipboard-write"]).page
    page.locator(".hits").get_by_role("button", name="Copy").click()
    expect(page.locator("#notices")).to_contain_text("Copied")
    assert page.evaluate("navigator.clipboard.readText()") == LUN_B
    box = page.locator(".grid-row .lun-sub").bounding_box()
    middle = box["y"] + box["height"] / 2
    page.mouse.move(box["x"] + 1, middle)
    page.mouse.down()
    page.mouse.move(box["x"] + box["width"] - 1, middle, steps=4)
    page.mouse.up()
    assert page.evaluate("String(getSelection())") == LUN_B
    assert page.locator(".grid-detail").count() == 0
