"""The second observations: the facts that are costly to read, or that only a plan can ask for.

The planner does no I/O. It is a generator that yields a probe with its subject, and receives the answer or the probe's exception.
`apply.reconcile.prober` answers from the host, and a test answers from a table. An answer is a fact: no probe changes the
host, and none returns a decision.
"""

from collections.abc import Collection, Generator, Mapping
from dataclasses import dataclass
from typing import Any, Generic, TypeVar

from apply.multipathd.map_states import MapStates
from apply.multipathd.topology import DaemonSnapshot
from apply.reconcile.observation import Observation
from apply.reconcile.plan import Plan, UsedMaps
from apply.volumes.names.model import Blocker, Rename, RenameVerdict
from store.codes.finding import Finding
from store.errors import PathmeshError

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


SNAPSHOT: Probe[Observation, DaemonSnapshot | PathmeshError] = Probe("multipathd's state, or why it is unreachable")
MAP_STATES: Probe[Observation, MapStates] = Probe("the exact sizes of all maps and paths")
STALE_PATHS: Probe[tuple[MapStates, Collection[str], Collection[str]], Mapping[str, Finding]] = Probe("the paths to other disks")
BLOCKED_DEVICES: Probe[Observation, Collection[str]] = Probe("the path devices whose port, session or controller carries no I/O")
STALLED_DEVICES: Probe[Collection[str], Collection[str]] = Probe("the devices of maps whose I/O does not complete")
SILENT_PATHS: Probe[Collection[str], Collection[str]] = Probe("the path devices that do not answer a command")
UDEV_PROPERTIES: Probe[Collection[str], Mapping[str, Mapping[str, str]]] = Probe("the properties of path devices")
KERNEL_LUNS: Probe[Observation, tuple[Collection[str], Collection[str]]] = Probe("the attached LUNs, and those that are still arriving")
GUESTS_OF_LUNS: Probe[_Names, _Names] = Probe("a guest whose configuration has the LUN")
OPEN_PATHS: Probe[_Disks, Mapping[str, Blocker]] = Probe("the programs that have a path device open")
MAP_USERS: Probe[_Names, UsedMaps] = Probe("the users of maps")
RUNNING_USERS: Probe[_Names, UsedMaps] = Probe("the users of maps, without those of the next boot")
NEW_MAP_ERRORS: Probe[_Disks, Mapping[str, Finding]] = Probe("why LUNs with these path devices must not get a map now")
PATH_USERS: Probe[_Disks, Mapping[str, str]] = Probe("the units that a new map on these path devices would stop")
BINDINGS: Probe[DaemonSnapshot, _Names] = Probe("the names that multipathd has generated")
RENAME_VERDICTS: Probe[Collection[Rename], Mapping[str, RenameVerdict]] = Probe("what depends on the names of maps")
POSSIBLE_ACTIVATION: Probe[Collection[str], Mapping[str, Blocker]] = Probe("other nodes' volumes that LVM may activate")
PROVEN_ACTIVATION: Probe[Collection[str], Mapping[str, Blocker]] = Probe("other nodes' volumes that LVM would activate")
OTHER_DEVICES: Probe[_Names, Mapping[str, Finding]] = Probe("the entries in /dev/mapper that occupy new names")
BOOT_NAMES: Probe[_Names, Mapping[str, Finding]] = Probe("the names that the boot may need")
REGISTERED_KEYS: Probe[Plan, list[Finding]] = Probe("the registered maps whose reservation key would change")
