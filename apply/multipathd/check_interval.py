"""The longest time between two checks of a path, as the running multipathd is configured.

multipathd does not announce a `reconfigure`, and its configuration is too long to query in every poll. The value is therefore read
periodically, and whenever an answer is about to depend on it.
"""

import re
from math import inf

from apply.multipathd.client import MultipathdError
from apply.multipathd.facts import CommandClient

REFRESH_SECONDS = 60.0
_INTERVAL = re.compile(r'^[ \t]*max_polling_interval "?(-?[0-9]{1,10})"?$', re.MULTILINE)


def parse_check_interval(config: str) -> int | None:
    """Return `max_polling_interval` from a reply to `show config local`, which lists the effective value even if no file sets it."""
    match = _INTERVAL.search(config)
    if match is None:
        return None
    return int(match[1]) % 2**32 or None  # multipathd prints the unsigned value as a signed one


class CheckIntervalProbe:
    """The check interval of this host's multipathd. `seconds` is None while it is unknown."""

    def __init__(self, client: CommandClient) -> None:
        self.seconds: int | None = None
        self._client = client
        self._trigger: object = None
        self._read_at = -inf

    async def refresh(self, trigger: object, now: float) -> None:
        """Query the daemon if the value is old or `trigger` has changed. `now` is monotonic. After an error, the next call retries."""
        if trigger == self._trigger and now - self._read_at < REFRESH_SECONDS:
            return
        try:
            self.seconds = parse_check_interval(await self._client.ask("show config local"))
        except MultipathdError:
            self.seconds, self._read_at = None, -inf
        else:
            self._trigger, self._read_at = trigger, now
