"""Labels that separate array ports which the hosts report as belonging together.

Only such labels can make an answer bolder. A label that joins too many ports makes it more careful.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from typing import NamedTuple

from agent.cluster.san.arrays.controllers import LABEL, Controller
from agent.cluster.san.arrays.identity import Arrays
from agent.cluster.san.labels import confirmation_id
from agent.cluster.san.ports import port_name
from store.errors import abbreviate_list
from store.shell import in_sentence, shell_command


class Contradiction(NamedTuple):
    """One contradiction. `array` is the ID of an array, and `ports` are all ports whose labels are in doubt.

    The `id` changes with the labels and facts that contradict each other, so a confirmation covers only what the admin saw.
    """

    id: str
    array: str
    ports: frozenset[str]
    message: str

    @property
    def remedy(self) -> str:
        """The sentences that say how to remove the contradiction."""
        command = shell_command("pathmesh", "san", "confirm", "labels", self.array, "--reason", "TEXT")
        return f"Check the ports on the array, and correct them with `pathmesh san label`. If the labels are right, run `{command}`"


def informative_groups(arrays: Arrays, ports: Collection[str]) -> dict[int, list[str]]:
    """Return the ports by ALUA port group. One group for all ports, or one for each port, says nothing about controllers."""
    groups = defaultdict(list)
    for port in sorted(ports):
        if (group := arrays.profile(port).port_group) is not None:
            groups[group].append(port)
    return groups if len(groups) > 1 and any(len(members) > 1 for members in groups.values()) else {}


def find_contradictions(arrays: Arrays, controllers: Mapping[str, Controller]) -> Iterator[Contradiction]:
    """Yield the contradictions, including those that an admin has confirmed."""
    for array in arrays.all():
        for evidence, ports in _on_one_controller(arrays, array.ports).items():
            known = {port: controllers[port] for port in ports if port in controllers}
            if any(controller.source == LABEL for controller in known.values()):
                yield from _if_split(array.ports, evidence, "controllers", {port: known[port].name for port in known})
    for sharing in arrays.sharing:
        by_name: dict[str, dict[str, str]] = defaultdict(dict)
        for port in sorted(sharing):
            if (name := arrays.profile(port).node_name) and (label := arrays.of(port).label):
                by_name[name][port] = label
        for name, labels in by_name.items():
            yield from _if_split(frozenset(sharing), f"share LUNs and the name {name}", "arrays", labels)


def _on_one_controller(arrays: Arrays, ports: Collection[str]) -> dict[str, list[str]]:
    """Return the sets of ports that appear to be on one controller, by the evidence for it."""
    sets = {f"are in ALUA port group {group}": members for group, members in informative_groups(arrays, ports).items()}
    for port in sorted(ports):
        if (origin := arrays.profile(port).origin) is not None and origin.controller:
            sets.setdefault(f"have the names of {origin.controller} of {origin.system}", []).append(port)
    return sets


def _if_split(doubted: frozenset[str], evidence: str, kinds: str, names: Mapping[str, str]) -> Iterator[Contradiction]:
    if len(distinct := sorted(set(names.values()))) > 1:
        ports = abbreviate_list([port_name(port) for port in names], 4)
        labels = in_sentence(abbreviate_list(distinct, 4))
        message = f"array ports {in_sentence(ports)} {in_sentence(evidence)}, but their labels name different {kinds} ({labels})"
        subjects = [f"{port} {name}" for port, name in names.items()]
        yield Contradiction(confirmation_id("labels", subjects), f"array@{min(doubted)}", doubted, message)
