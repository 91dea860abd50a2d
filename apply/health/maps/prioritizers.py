"""The prioritizer of a map, which decides what the priorities of its paths mean (`select_prio` in libmultipath/propsel.c)."""

from collections.abc import Mapping

_ALUA = "alua"
_OR_ALUA = ", unless ALUA is detected"
_ALUA_SCALE = frozenset({_ALUA, "sysfs", "ana"})
_UNRANKED = frozenset({"const", "random", "path_latency"})
"""The prioritizers whose values say nothing about the controller that owns a LUN."""


def prioritizer_of(settings: Mapping[str, str]) -> str:
    """Return a name for the scale of a map's priorities, given its effective settings. The name is stored in baselines."""
    name, arguments = settings.get("prio", "const"), settings.get("prio_args", "")
    detects = settings.get("detect_prio") != "no"
    if name in _ALUA_SCALE or (detects and name == "const"):
        return f"{_ALUA} {arguments}".strip()
    return f"{name} {arguments}".strip() + (_OR_ALUA if detects else "")


def may_be_alua(prioritizer: str) -> bool:
    """Return whether the priorities may encode ALUA states. An unknown prioritizer is empty, and may."""
    return prioritizer.partition(" ")[0] in ("", _ALUA) or prioritizer.endswith(_OR_ALUA)


def ranks_controllers(prioritizer: str) -> bool:
    """Return whether a drop of the priorities can mean that I/O has left the controller that owns the LUN."""
    return prioritizer.removesuffix(_OR_ALUA).partition(" ")[0] not in _UNRANKED
