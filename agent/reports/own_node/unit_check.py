"""The check of `pathmesh doctor` that the agent starts at boot."""

from pathlib import Path

from agent.base.settings.file import DEFAULT_PATH
from agent.base.settings.schema import Settings
from apply.cells.audit.boot import Start
from apply.volumes.boot.units import Units
from store.codes.finding import Finding, finding
from store.codes.host import UNIT_NOT_ENABLED


def unit_findings(settings: Settings) -> list[Finding]:
    """Return a finding if the host has the agent's unit, but the boot does not start it. This call blocks."""
    is_node_of_unit = settings.source in (None, DEFAULT_PATH)
    root = Path("/") if is_node_of_unit else settings.simulated_root
    if root is None:
        return []
    start = Units(root).service("pathmesh.service").start
    if start is Start.MASKED:
        return [finding(UNIT_NOT_ENABLED, hint="Run `systemctl unmask pathmesh && systemctl enable --now pathmesh` <place:on that node>")]
    return [finding(UNIT_NOT_ENABLED)] if start is Start.DISABLED else []
