"""The kernel settings of the interfaces that the next boot applies (sysctl.d(5)). All calls block."""

from fnmatch import fnmatchcase

from apply.volumes.boot.network.files import by_precedence, text_of
from apply.volumes.boot.network.plan import NetworkHost

_DIRECTORIES = ("etc/sysctl.d", "usr/local/lib/sysctl.d", "usr/lib/sysctl.d", "lib/sysctl.d")


class StoredSysctls:
    """One reading of the files. Raises OSError if one is unreadable."""

    def __init__(self, host: NetworkHost) -> None:
        files = by_precedence((host.root / name for name in _DIRECTORIES), ".conf")
        if not host.last_boot.has_systemd:  # systemd reads this file only through a link in one of the directories
            files.append(host.root / "etc/sysctl.conf")
        self._values: dict[str, str] = {}
        if host.units.is_masked("systemd-sysctl.service"):
            return
        for line in (line for file in files for line in text_of(file).splitlines()):
            key, has_value, value = map(str.strip, line.partition("="))
            key = key.lstrip("-/")
            if key.startswith("net."):
                key = key.translate(str.maketrans("./", "/."))
            if has_value and key.startswith("net/"):
                self._values.pop(key, None)  # so that the last pattern is found first
                self._values[key] = value

    def of_interface(self, scope: str, setting: str) -> str:
        """Return an IPv4 setting of an interface or of `all`, or an empty string if the kernel's default applies."""
        key = f"net/ipv4/conf/{scope}/{setting}"
        if key in self._values:
            return self._values[key]
        for pattern, value in reversed(self._values.items()):
            if fnmatchcase(key, pattern):
                return value
        return "" if scope == "all" else self._values.get(f"net/ipv4/conf/default/{setting}", "")
