"""The way to a panel through the page's tabs."""

from pathlib import Path

from playwright.sync_api import Page

TAB_OF = {"events": "incidents", "conflicts": "history", "tasks": "history"}
"""The panels that share the tab of another one."""


def open_panel(page: Page, panel: str) -> None:
    """Click the panel's tab. If the tab has several panels, and this is not its first, also click the panel in the row below."""
    page.locator(f"#nav a[href^='#/{TAB_OF.get(panel, panel)}']").click()
    if panel in TAB_OF:
        page.locator(f"#subnav a[href='#/{panel}']").click()


def start_tour(page: Page) -> None:
    """Give the page `window.tour`, which visits all its panels and dialogs (see `tour.js`)."""
    page.evaluate(Path(__file__).with_name("tour.js").read_text())
