"""What the releases of multipath-tools do differently, as far as a client notices."""

from dataclasses import dataclass

_DATES = {(0, 9, 4): "12/19, 2022", (0, 11, 1): "01/24, 2025"}


@dataclass(frozen=True, slots=True)
class Release:
    """One release. Without a number it is 0.9.4 with none of the habits below, which most tests are not about."""

    number: tuple[int, int, int] | None = None

    @property
    def heading(self) -> str:
        """The first line of the help text."""
        number = self.number or (0, 9, 4)
        return f"multipath-tools v{'.'.join(map(str, number))} ({_DATES.get(number, '01/01, 2025')})"

    @property
    def tells_revision(self) -> bool:
        """The vendor and product of a path are followed by its revision."""
        return self.number is not None and self.number >= (0, 9, 9)

    @property
    def only_renames(self) -> bool:
        """A map that `reconfigure` renames keeps its table until the next one."""
        return self.number is not None and self.number <= (0, 9, 4)

    @property
    def loads_dead_maps(self) -> bool:
        """`reconfigure` makes the table of a map anew that has no usable path: with the queueing that is configured, and no other."""
        return self.number is not None

    @property
    def forgets_alua(self) -> bool:
        """The table that such a map gets has no hardware handler and a group for each path: nobody tells that the array has ALUA."""
        return self.number is not None and self.number >= (0, 9, 6)

    @property
    def denies_added_alias(self) -> bool:
        """`add map WWID` answers `fail` for a map with an alias, although it creates the map."""
        return self.number is not None and self.number <= (0, 9, 4)

    @property
    def forgets_marginal(self) -> bool:
        """`reconfigure` puts marginal paths back into use."""
        return self.number is not None

    @property
    def sets_failed_apart(self) -> bool:
        """A table that is built while a path has failed gives it a group of its own, in which it stays when it is back."""
        return self.number is not None
