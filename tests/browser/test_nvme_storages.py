"""NVMe/TCP storages in the Configuration panel."""

from typing import Any

from playwright.sync_api import expect

from scripts.cluster.lost_writes import judging_writes
from scripts.cluster.nodes import Cluster
from tests.browser.configuration_panel import go, option, save, saved, sections

NQN = "nqn.2026-01.org.example:array"


def test_a_storage_is_added_shown_and_edited(cluster: Cluster, visit: Any, accessible: Any) -> None:
    n1 = cluster.nodes[0]
    page = visit(n1, "#/configuration", allowed=("status of 422",)).page
    go(page, "storages")
    form = page.get_by_role("form", name="Add a storage")
    form.get_by_label("Type").select_option("nvmeof")
    form.get_by_label("Name").fill("flash")
    form.get_by_role("button").click()
    card = page.locator(".storage", has=page.get_by_role("heading", name="flash", exact=True))
    expect(card.locator(".storage-options")).to_be_visible()
    for summary in card.locator(".more-options > summary:visible").all():
        summary.click()
    values = {"subsysnqn": NQN, "portals": "127.0.0.1:4420", "nodes": "n1,n2", "fast-io-fail-tmo": "30"}
    for name, value in values.items():
        option(page, name).fill(value)
    option(page, "connect").select_option("no")
    accessible(page)
    save(page)
    saved(page)
    with judging_writes():
        assert sections(n1).get("flash", {}).items() >= values.items()
    card.get_by_role("button", name="Options").click()
    expect(card.locator(".said-options")).to_contain_text(f"subsysnqn {NQN}")
    card.get_by_role("button", name="Options").click()
    option(page, "fast-io-fail-tmo").fill("60")
    save(page)
    saved(page)
    with judging_writes():
        assert sections(n1).get("flash", {}).get("fast-io-fail-tmo") == "60"
