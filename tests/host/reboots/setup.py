"""The types of the table of setups."""

from dataclasses import dataclass
from enum import Enum

from scripts.hostlab.booting.host import Boot


class Kind(Enum):
    """The class of a setup."""

    SOUND = "has no warning, and works after the event"
    FAILS = "has a warning, and does not work after the event"
    RACE = "has a warning, and may or may not work after the event"
    UNSEEN = "has a cause that the report names as not examined, and does not work after the event"


class Event(Enum):
    """The event that a setup must survive."""

    REBOOT = "the probe must succeed soon after the boot has ended"
    CUT = "each storage link is cut in turn, and the probe must succeed in time"


@dataclass(frozen=True, kw_only=True)
class Setup:
    """One way to attach a LUN, on a target of its own. Commands are shell lines that can use the functions in `steps.sh`."""

    name: str
    """The name of the target, of the mount point and of the file system. It has at most 16 characters."""
    kind: Kind
    prepare: str
    """The commands that attach and use the LUN."""
    mistake: str = ""
    """The commands that run after all setups of the boot are prepared, so that no other setup's reconfigure exposes the mistake early."""
    code: str = ""
    """The code of the audit check that must warn of the setup, and whose cure is pasted."""
    also: tuple[str, ...] = ()
    """The codes of all other checks that warn of the setup. The same cure must end their warnings."""
    blind_spot: str = ""
    """For the kind UNSEEN, a word of the report's sentence on what the audit cannot see."""
    goes_missing: bool = False
    """Whether the host needs the LUN but has no map for it after the reboot, which must be an error."""
    event: Event = Event.REBOOT
    probe: str = "is_back"
    """The command that succeeds if the storage really works after the event."""
    by_hand: str = ""
    """The commands for the part of the printed cure that is prose. They run before the printed commands."""
    pasted: tuple[int, ...] | None = None
    """The positions of the printed commands to paste, if the cure offers alternatives. By default, all are pasted."""
    chap: bool = False
    """Whether the target requires $CHAP_USER and $CHAP_SECRET."""
    whole_host: bool = False
    """Whether the warning is about the host, and names neither the setup's LUN nor its target or mount point."""

    def __post_init__(self):
        assert len(self.name) <= 16, f"{self.name}: too long for the label of a file system"
        assert bool(self.code) == (self.kind in (Kind.FAILS, Kind.RACE)), f"{self.name}: exactly the setups that warn need a code"
        assert bool(self.blind_spot) == (self.kind is Kind.UNSEEN), f"{self.name}: exactly the unseen setups need a blind spot"


@dataclass(frozen=True, kw_only=True)
class SharedBoot:
    """The setups that share one host and its reboots. A mistake that affects the whole host needs a boot of its own."""

    name: str
    setups: tuple[Setup, ...]
    mode: str = "manage"
    ends_in: Boot = Boot.MULTI_USER
    """The target that the boot with the mistakes reaches."""
