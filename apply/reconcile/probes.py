"""The second observations: the facts that are costly to read, or that only a plan can ask for.

The planner does no I/O. It is a generator that yields a probe with its subject, and receives the answer or the probe's exception.
`apply.reconcile.prober` answers from the host, and a test answers from a table.
"""

from collections.abc import Collection, Generator, Mapping
from dataclasses import dataclass
from typing import Any, Generic, TypeVar

from apply.multipathd.topology import DaemonSnapshot
from apply.reconcile.observation import Observation
from apply.reconcile.plan import Decision, Plan, UsedMaps
from apply.volumes.names.model import Blocker, Rename, RenameVerdict
from store.codes.finding import Finding
from store.errors import UnavailableError

Subject = TypeVar("Subject")
Answer = TypeVar("Answer")
Planning = Generator[tuple["Probe[Any, Any]", Any], Any, Answer]
"""A pure computation that may ask probes."""
_Names = Mapping[str, str]
_Disks = Mapping[str, Collection[str]]


@dataclass(frozen=True)
class Probe(Generic[Subject, Answer]):
    """A kind of question to the host. A question about several LUNs has an answer by WWID."""

    name: str

    def __call__(self, subject: Subject) -> Planning[Answer]:
        """Ask the question, unless it is about no LUN at all."""
        answer: Any = (yield self, subject) if subject else {}
        return answer  # type: ignore[no-any-return]


SNAPSHOT: Probe[Observation, DaemonSnapshot | UnavailableError] = Probe("multipathd's state, or why it is unreachable")
RESUMED_SNAPSHOT: Probe[Observation, DaemonSnapshot] = Probe("multipathd's state after the repair of an interrupted `reconfigure`")
MAP_USERS: Probe[_Names, UsedMaps] = Probe("the users of maps")
NEW_MAP_ERRORS: Probe[_Disks, Mapping[str, Finding]] = Probe("why LUNs with these path devices must not get a map now")
PATH_USERS: Probe[_Disks, Mapping[str, str]] = Probe("the units that a new map on these path devices would stop")
BINDINGS: Probe[DaemonSnapshot, _Names] = Probe("the names that multipathd has generated")
RENAME_VERDICTS: Probe[Collection[Rename], Mapping[str, RenameVerdict]] = Probe("what depends on the names of maps")
POSSIBLE_ACTIVATION: Probe[Collection[str], Mapping[str, Blocker]] = Probe("other nodes' volumes that LVM may activate")
PROVEN_ACTIVATION: Probe[Collection[str], Mapping[str, Blocker]] = Probe("other nodes' volumes that LVM would activate")
OTHER_DEVICES: Probe[_Names, Mapping[str, Finding]] = Probe("the entries in /dev/mapper that occupy new names")
BOOT_NAMES: Probe[_Names, Mapping[str, Finding]] = Probe("the names that the boot may need")
REGISTERED_KEYS: Probe[Plan, list[Finding]] = Probe("the registered maps whose reservation key would change")
RECONFIGURE_RISKS: Probe[Plan, Decision] = Probe("the maps that a `reconfigure` would damage")
