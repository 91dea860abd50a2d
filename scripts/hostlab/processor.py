"""A workaround for processors whose register state is larger than the guest kernel supports. See `whole_state.c`."""

import re
from pathlib import Path

from scripts.hostlab import cache
from scripts.hostlab.cache import require_tools, run

SOURCE = Path(__file__).with_name("whole_state.c")
LARGE_STATE_FLAGS = frozenset({"amx_tile"})
"""The CPU flags of features that extend the register state beyond 2,696 bytes."""


def _has_large_state() -> bool:
    match = re.search(r"^flags\s*:(.*)$", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    return match is not None and not LARGE_STATE_FLAGS.isdisjoint(match[1].split())


def _directory() -> Path:
    return cache.entry_path("state", SOURCE.read_text())


def build() -> None:
    """Compile the preload library if this processor needs it and it is not cached. Raises LabError."""
    if _has_large_state():
        require_tools(["cc"], "a guest on a processor with AMX")
        cache.build_entry(_directory(), _compile)


def _compile(directory: Path) -> None:
    run("cc", "-O2", "-shared", "-fPIC", "-o", directory / "whole_state.so", SOURCE)


def is_built() -> bool:
    """Return whether the preload library is built or is not needed on this processor."""
    return not _has_large_state() or _directory().is_dir()


def environment() -> dict[str, str]:
    """Return the environment variables for starting a guest kernel."""
    return {"LD_PRELOAD": str(_directory() / "whole_state.so")} if _has_large_state() else {}
