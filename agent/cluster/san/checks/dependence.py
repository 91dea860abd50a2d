"""The degrees to which a link can depend on a part, and the doubts that keep a path from counting."""

from enum import IntEnum
from typing import NamedTuple

from agent.cluster.san.caveats import Caveat
from agent.cluster.san.ports import port_name
from apply.host.identity.transports import transport_of
from store.replica.feature_level import ARRAYS_LEVEL, SAN_LEVEL
from store.shell import shell_command


class Dependence(IntEnum):
    """How a link depends on a part. `ASSUMED_NOT` is a link in another Fibre Channel fabric, which could be on the same switch."""

    NO = 0
    ASSUMED_NOT = 1
    POSSIBLE = 2
    CERTAIN = 3


class Exposure(NamedTuple):
    """A link's dependence on a part. Only `POSSIBLE` has a doubt."""

    dependence: Dependence
    doubt: Caveat | None = None


INDEPENDENT = Exposure(Dependence.NO)


def exposure_from(doubt: Caveat | None) -> Exposure:
    """Return the exposure of a link that is independent unless there is a doubt."""
    return INDEPENDENT if doubt is None else Exposure(Dependence.POSSIBLE, doubt)


def needs_label(doubt: Caveat, field: str, *ports: str, after: str = "") -> Caveat:
    """Return the doubt with the step that removes it by a label on each of these ports. `after` ends the sentence of that step."""
    commands = " and ".join(f"`{shell_command('pathmesh', 'san', 'label', port, '--' + field, 'NAME')}`" for port in ports)
    return doubt.then(f"Run {commands}{after}")._replace(level=ARRAYS_LEVEL if field == "array" else SAN_LEVEL)


def needs_statement(doubt: Caveat, condition: str, first: str, second: str) -> Caveat:
    """Return the doubt with the step in which the admin states that two parts are independent."""
    command = shell_command("pathmesh", "san", "confirm", "independent", *sorted((first, second)), "--reason", "TEXT")
    return doubt.then(f"{condition}, run `{command}`")._replace(level=ARRAYS_LEVEL)


def needs_end_of_maintenance(doubt: Caveat, part_id: str) -> Caveat:
    """Return the doubt with the step that ends the maintenance of a part."""
    return doubt.then(f"When that work is finished, run `{shell_command('pathmesh', 'san', 'maintenance', part_id, 'off')}`")


def array_address(port: str) -> str:
    """Return the address of an array port. iSCSI and NVMe on any TCP port of one IP address use the same physical port."""
    name, transport = port_name(port), transport_of(port)
    return name.rpartition(":")[0] if transport is not None and transport.has_service_port else name
