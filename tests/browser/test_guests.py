"""The page of a node in monitor mode: a map that Pathmesh does not configure, its lost paths and its guests."""

from pathlib import Path
from typing import Any

from playwright.sync_api import expect

from scripts.cluster.nodes import Cluster, running, wait_for
from scripts.cluster.patience import patient
from scripts.cluster.sample import HAND_MADE, write_hand_made_lun

GUESTS = '{id = 104, name = "db1"}, {id = 220, type = "ct"}'


def test_an_unconfigured_map_shows_its_name_its_lost_paths_and_its_guests(tmp_path: Path, visit: Any, accessible: Any) -> None:
    cluster = Cluster(tmp_path, 1, web=True, settings={"multipath": {"mode": "monitor"}})
    [node] = cluster.nodes
    write_hand_made_lun(node, 4, GUESTS)
    with running(cluster):
        node.run("defaults", "set", "learn-window=0")
        wait_for("the paths are learned", lambda: node.get(f"/v1/luns/{HAND_MADE}")["nodes"]["n1"]["paths"]["expected"] == 4, 60)
        page = visit(node, loses=True).page
        row = page.locator(f".grid-row[data-key='multipath.map {HAND_MADE}']")
        expect(row).to_contain_text("db-lun", timeout=patient(30_000))
        row.locator("button.lun").click()
        expect(page.locator(".detail .guests")).to_have_text("Running guests: VM 104 (db1), CT 220", timeout=patient(30_000))

        write_hand_made_lun(node, 1, GUESTS)
        expect(row).to_contain_text("1/4", timeout=patient(30_000))
        expect(page.locator(".detail .guests")).to_have_text("Affects VM 104 (db1), CT 220", timeout=patient(30_000))
        lost = page.locator(".detail .path[data-state=lost] .target")
        expect(lost).to_have_text([f"0x50014380242b0{port}01" for port in (3, 2, 4)], timeout=patient(30_000))
        accessible(page)
