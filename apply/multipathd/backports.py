"""Detection of the keywords that a distribution has back-ported to an older release of multipath-tools.

`show config` lists some keywords in `defaults` even if no file sets them. Only those are used as evidence, so the result depends on
the daemon's program alone, and never on a configuration file. The result only adds to the keywords of the daemon's release.

The release number decides for all other options, and for newer values of an option. The agent queries each multipathd process once, and
keeps the result while multipathd is stopped. It also reports the result, so that every node validates and previews changes in the same
way.
"""

from collections.abc import Callable

from apply.multipathd.client import MalformedReply
from apply.multipathd.facts import CommandClient, DaemonVersion
from apply.options.tables import OPTIONS_BY_KEYWORD

_ALWAYS_LISTED = ("allow_usb_devices", "auto_resize", "detect_pgpolicy", "detect_pgpolicy_use_tpg", "purge_disconnected", "recheck_wwid")
_EVIDENCE = {**{keyword: keyword for keyword in _ALWAYS_LISTED}, "eh_deadline": "recheck_wwid"}
"""For each keyword, the listed keyword that shows its support.

`eh_deadline` is listed only while a file sets it. Both upstream and RHEL added it before `recheck_wwid`.
"""


def parse_backports(config: str, version: DaemonVersion) -> frozenset[str]:
    """Return the keywords newer than `version` that a reply to `show config` proves. Raises MalformedReply."""
    _, _, rest = f"\n{config}".partition("\ndefaults {\n")
    defaults, is_closed, _ = f"\n{rest}".partition("\n}")
    if not is_closed:
        raise MalformedReply("multipathd's reply to `show config` has no defaults section")
    listed = {words[0] for words in map(str.split, defaults.splitlines()) if words}
    return frozenset(keyword for keyword, proof in _EVIDENCE.items() if proof in listed and version < OPTIONS_BY_KEYWORD[keyword].since)


class BackportProbe:
    """The back-ported keywords of this host's multipathd, queried once per process. `pid()` returns its last known process ID."""

    def __init__(self, client: CommandClient, pid: Callable[[], int]) -> None:
        self._client = client
        self._pid = pid
        self._daemon: tuple[int, DaemonVersion] | None = None
        self.keywords: frozenset[str] | None = None
        """The last result, or None before the first. It is kept while multipathd is stopped."""

    async def read(self, version: DaemonVersion | None) -> frozenset[str]:
        """Return the keywords of the daemon that reported `version`. Raises MultipathdError, and nothing may be written then."""
        if version is None:
            return frozenset()  # the newest release is assumed
        daemon = (self._pid(), version)
        if self.keywords is None or daemon != self._daemon:
            self.keywords = parse_backports(await self._client.ask("show config"), version)
            self._daemon = daemon
        return self.keywords
