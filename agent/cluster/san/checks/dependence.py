"""The degrees to which a link can depend on a part, and the doubts that keep a path from counting."""

from enum import IntEnum
from typing import NamedTuple

from agent.cluster.san.ports import port_name
from apply.host.identity.transports import transport_of
from store.replica.feature_level import ARRAYS_LEVEL, FIRST_LEVEL, SAN_LEVEL
from store.shell import shell_command

WAIT = "Add `--wait`"


class Dependence(IntEnum):
    """How a link depends on a part. `ASSUMED_NOT` is a link in another Fibre Channel fabric, which could be on the same switch."""

    NO = 0
    ASSUMED_NOT = 1
    POSSIBLE = 2
    CERTAIN = 3


class Doubt(NamedTuple):
    """A clause that names missing knowledge, the sentence that says how to supply it, and the feature level which that step needs."""

    why: str
    remedy: str
    level: int = FIRST_LEVEL


class Exposure(NamedTuple):
    """A link's dependence on a part. Only `POSSIBLE` has a doubt."""

    dependence: Dependence
    doubt: Doubt | None = None


INDEPENDENT = Exposure(Dependence.NO)


def exposure_from(doubt: Doubt | None) -> Exposure:
    """Return the exposure of a link that is independent unless there is a doubt."""
    return INDEPENDENT if doubt is None else Exposure(Dependence.POSSIBLE, doubt)


def needs_label(why: str, field: str, *ports: str) -> Doubt:
    """Return a doubt that a label on each of these ports removes."""
    commands = " and ".join(f"`{shell_command('pathmesh', 'san', 'label', port, '--' + field, 'NAME')}`" for port in ports)
    return Doubt(why, f"Run {commands}", ARRAYS_LEVEL if field == "array" else SAN_LEVEL)


def needs_statement(why: str, condition: str, first: str, second: str) -> Doubt:
    """Return a doubt that the admin removes by stating that two parts are independent."""
    command = shell_command("pathmesh", "san", "confirm", "independent", *sorted((first, second)), "--reason", "TEXT")
    return Doubt(why, f"{condition}, run `{command}`", ARRAYS_LEVEL)


def needs_end_of_maintenance(why: str, part_id: str) -> Doubt:
    """Return a doubt that ends with the maintenance of a part."""
    return Doubt(why, f"When that work is finished, run `{shell_command('pathmesh', 'san', 'maintenance', part_id, 'off')}`")


def array_address(port: str) -> str:
    """Return the address of an array port. iSCSI and NVMe on any TCP port of one IP address use the same physical port."""
    name, transport = port_name(port), transport_of(port)
    return name.rpartition(":")[0] if transport is not None and transport.has_service_port else name
