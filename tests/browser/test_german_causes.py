"""A failed part has its German name wherever the page names it."""

import re
from typing import Any

import pytest
from playwright.sync_api import expect

from scripts.cluster.nodes import Cluster
from scripts.cluster.patience import patient
from scripts.cluster.san import SimulatedSan

TITLE = re.compile("Host-Port n2-hba1 auf n2: Alle 24 Pfade sind ausgefallen")
DESCRIBE = """async (parts) => {
  const { describeEvent } = await import("/static/events/descriptions.js");
  return describeEvent({ kind: "cause-ended", name: "the agent's name", parts }).words;
}"""


@pytest.mark.nightly
def test_the_overview_the_audit_and_the_events_name_a_part_alike(site: tuple[Cluster, SimulatedSan], visit: Any) -> None:
    cluster, san = site
    page = visit(cluster.nodes[0], "#/overview", loses=True, locale="de-DE").page
    san.fail("n2-hba1")
    san.write()
    expect(page.locator(".problem-heading", has_text=TITLE)).to_be_visible(timeout=patient(30_000))
    page.evaluate("location.hash = '#/audit'")
    expect(page.locator(".audit-checks h2", has_text=TITLE)).to_be_visible(timeout=patient(30_000))
    page.evaluate("location.hash = '#/events?kind=cause-began'")
    expect(page.locator(".event-what", has_text="Pfade über Host-Port n2-hba1 auf n2").first).to_be_visible()

    link = cluster.nodes[0].get("/v1/san")["links"][0]
    ends = [link["host_port"], link["array_port"]]
    assert re.search("von Host-Port .* → Array-Port ", page.evaluate(DESCRIBE, [ends[0], f"link:{ends[0]}>{ends[1]}", ends[1]]))
    assert "the agent's name" in page.evaluate(DESCRIBE, ["fc:a-port-that-is-gone"])
