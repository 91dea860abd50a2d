"""The Linux distribution of this host, for hints that name its package manager."""

from functools import cache
from pathlib import Path

from store.codes.distributions import Distribution, parse_os_release, run_install


@cache
def host_distribution(root: Path = Path("/")) -> Distribution:
    """Return the family of the distribution that is installed under `root`. The result is cached."""
    for name in ("etc/os-release", "usr/lib/os-release"):
        try:
            return parse_os_release((root / name).read_text("utf-8", "replace"))
        except OSError:
            continue
    return Distribution.OTHER


def install_hint(package: str) -> str:
    """Return the hint for installing a package on this host, such as "Run `dnf install lvm2`". `package` is Debian's name."""
    return run_install(package, host_distribution())
