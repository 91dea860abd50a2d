"""The differences between multipath-tools releases that a client can observe."""

from dataclasses import dataclass

_DATES = {(0, 9, 4): "12/19, 2022", (0, 11, 1): "01/24, 2025"}

_USUAL_NUMBER = (0, 9, 4)

_KEYWORDS_SINCE = {
    "allow_usb_devices": (0, 8, 5),
    "eh_deadline": (0, 8, 6),
    "recheck_wwid": (0, 8, 6),
    "detect_pgpolicy": (0, 9, 6),
    "detect_pgpolicy_use_tpg": (0, 9, 6),
    "auto_resize": (0, 9, 7),
    "max_retries": (0, 9, 7),
}


@dataclass(frozen=True, slots=True)
class ReleaseQuirks:
    """One release. Without a number, it is 0.9.4 with none of the quirks below, because most tests are not about them."""

    number: tuple[int, int, int] | None = None
    backports: tuple[str, ...] = ()
    """The keywords of later releases that the distribution has added."""

    def is_at_least(self, *number: int) -> bool:
        """Return whether this release has the configuration language of that one."""
        return (self.number or _USUAL_NUMBER) >= number

    @property
    def unknown_keywords(self) -> frozenset[str]:
        """The keywords that this release ignores, and never lists."""
        newer = (keyword for keyword, since in _KEYWORDS_SINCE.items() if not self.is_at_least(*since))
        return frozenset(newer).difference(self.backports)

    @property
    def heading(self) -> str:
        """The first line of the help text."""
        number = self.number or _USUAL_NUMBER
        return f"multipath-tools v{'.'.join(map(str, number))} ({_DATES.get(number, '01/01, 2025')})"

    @property
    def omits_empty_listings(self) -> bool:
        """Whether a `raw` listing without rows gets no reply at all, and any other such listing an empty reply instead of `ok`."""
        return self.number == (0, 8, 7)

    @property
    def shows_revision(self) -> bool:
        """Whether a path's vendor and product are followed by its revision."""
        return self.number is not None and self.number >= (0, 9, 9)

    @property
    def rename_skips_reload(self) -> bool:
        """Whether a map that `reconfigure` renames keeps its table until the next `reconfigure`."""
        return self.number is not None and self.number <= (0, 9, 4)

    @property
    def reloads_dead_maps(self) -> bool:
        """Whether `reconfigure` reloads a map that has no usable path, so that it queues only if that is configured."""
        return self.number is not None

    @property
    def loses_alua(self) -> bool:
        """Whether such a reload loses ALUA detection. The table then has no hardware handler and one group per path."""
        return self.number is not None and self.number >= (0, 9, 6)

    @property
    def misreports_added_alias(self) -> bool:
        """Whether `add map WWID` replies `fail` for a map with an alias, although it creates the map."""
        return self.number is not None and self.number <= (0, 9, 4)

    @property
    def resize_trusts_first_path(self) -> bool:
        """Whether `resize map` replies `ok` and does nothing if the first path has the map's size, whatever the other paths have."""
        return self.number is not None and self.number <= (0, 9, 4)

    @property
    def explains_busy_map(self) -> bool:
        """Whether the reply to `del map` says that the map is in use."""
        return self.number is not None and self.number >= (0, 11, 1)

    @property
    def resets_marginal(self) -> bool:
        """Whether `reconfigure` puts marginal paths back into use."""
        return self.number is not None

    @property
    def isolates_failed_paths(self) -> bool:
        """Whether a table that is built while a path is failed gives it a separate group, where it stays after it recovers."""
        return self.number is not None


USUAL_RELEASE = ReleaseQuirks()
