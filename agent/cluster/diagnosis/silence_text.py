"""The wording of maintenance windows and acceptances, for the status and the check.

The command line uses this module too, so it must stay cheap to import. Callers escape the texts for their medium.
"""

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from store.errors import amount

if TYPE_CHECKING:
    from agent.responses.status import OpenMaintenanceJson

_ACCEPTANCE_PHRASES = {
    "paths": ("the paths of ", "LUN"),
    "namespaces": ("the lost namespaces of ", "subsystem"),
    "standby": ("the standby paths of ", "subsystem"),
    "disk": ("", "changed disk"),
    "size": ("", "smaller size"),
    "san": ("", "SAN warning"),
    "audit": ("", "audit warning"),
    "mount": ("", "outdated mount"),
    "confirmation": ("", "SAN confirmation"),
}
"""By kind of acceptance: the words before its count, and the noun that is counted."""


def describe_acceptances(counts: Mapping[str, int]) -> str:
    """Return a text such as `accepted: the paths of 2 LUNs, 1 audit warning`. A newer agent's kinds are shown by name."""
    phrases = []
    for kind, count in counts.items():
        before, noun = _ACCEPTANCE_PHRASES.get(kind, ("", kind))
        phrases.append(before + amount(count, noun))
    return f"accepted: {', '.join(phrases)}"


def name_windows(windows: "Sequence[OpenMaintenanceJson]") -> str:
    """Return a text such as `in maintenance: controller CT1, node n2`."""
    return f"in maintenance: {', '.join(window['title'] for window in windows)}"


def describe_window(window: "OpenMaintenanceJson") -> str:
    """Return one window with its times and its reason."""
    end = f"until {window['expires']}" if window["expires"] else f"since {window['since']}, no expiry"
    reason = f" ({window['reason']})" if window["reason"] else ""
    return f"{name_windows([window])} {end}{reason}"
