"""The families of arrays, and what their names reveal. Keep docs/how-to/san.md#rules-for-array-families in step.

A wrong rule can lead to a wrong "yes". Therefore a rule applies only if the vendor, the product and the form of the name all fit, and
if all nodes that describe the port agree.

The rules come from vendors' documents and public samples, and none was checked on a real array. The comments name the samples of each
rule for controllers, and what is only assumed.
"""

import re
from collections import defaultdict
from collections.abc import Iterable, Sequence
from functools import lru_cache
from typing import NamedTuple

from apply.cells.ports import AMBIGUOUS, ArrayPort, PortFacts


class NameRule(NamedTuple):
    """One way in which a family names its ports. `pattern` is matched against the port's ID and node name, joined by a space.

    With a `scheme`, the group `system` identifies the array: within one scheme, different values are different arrays. With a
    `controller`, which is the format of the controller's name, the group `unit` identifies the controller within the system.
    """

    pattern: str
    scheme: str = ""
    controller: str = ""


class Family(NamedTuple):
    """One family. `model` is matched against the vendor and the product, joined by a space."""

    model: str
    rules: tuple[NameRule, ...] = ()
    wwid_prefix: str = ""
    """The pattern of the start of a WWID that names the array which created the LUN."""
    unique_node_names: bool = False
    """Whether ports with one node name are on one array. Software targets often have the same default name on every server."""
    moves_ports: bool = False
    """Whether a controller's ports move to its partner while it is down."""
    virtual_ports: bool = False
    """Whether several of the ports that hosts see usually share one physical port."""


_3PAR_PORT = r"2(?P<unit>[0-7])[0-9a-f]{2}0002ac(?P<system>[0-9a-f]{6})"
FAMILIES = (
    # Samples: alias databases of Cisco switches, with names such as `CT1_FC2`. Assumed: the target name identifies the array.
    Family(
        "PURE FlashArray|.*Pure Storage FlashArray",
        (
            NameRule(r"fc:524a937(?P<system>[0-9a-f]{7})(?P<unit>[01])[0-9a-f] .*", "pure-fc", "CT{}"),
            NameRule(r"iscsi:\S+ iqn\.2010-06\.com\.purestorage:flasharray\.(?P<system>[0-9a-f]+)", "pure-iscsi"),
        ),
        wwid_prefix=r"3624a9370[0-9a-f]{16}",
    ),
    # Samples: `showport`, and the port lists of HPE OneView and of the array's API. Assumed: node names are unique.
    Family(
        "3PARdata VV",
        (
            NameRule(rf"fc:{_3PAR_PORT} .*", "3par-fc", "node{}"),
            NameRule(rf"iscsi:\S+ iqn\.2000-05\.com\.3pardata:{_3PAR_PORT}", "3par-iscsi", "node{}"),
        ),
        unique_node_names=True,
        moves_ports=True,
    ),
    # Samples: `lsnode` of an SVC node, and iSCSI discovery.
    Family(
        "IBM +(IBM +)?2145",
        (
            NameRule(r"fc:5005076[0-9a-f]{5}(?P<unit>[0-9a-f]{4}) (?P<system>5005076[0-9a-f]{5})(?P=unit)", "", "node-{}"),
            NameRule(r"iscsi:\S+ iqn\.1986-03\.com\.ibm:2145\.(?P<system>[a-z0-9._-]+)\.(?P<unit>[a-z0-9_][a-z0-9_-]*)", "ibm-iscsi", "{}"),
        ),
        wwid_prefix=r"36005076[0-9a-f]{11}",
        unique_node_names=True,
        moves_ports=True,
        virtual_ports=True,
    ),
    # Samples: iSCSI discovery, and test data of storage drivers with an `-a-` and a `-b-` target for one appliance.
    # Assumed: the ports are virtual, and do not move.
    Family(
        "DellEMC PowerStore|.*dellemc-powerstore",
        (
            NameRule(
                r"iscsi:\S+ iqn\.2015-10\.com\.dell:dellemc-powerstore-(?P<system>[a-z0-9]+)-(?P<unit>[ab])-[0-9a-f]+",
                "powerstore-iscsi",
                "node-{}",
            ),
        ),
        virtual_ports=True,
    ),
    # Assumed: the node name identifies the array.
    Family(
        "DellEMC ME[45]|HPE? MSA.*",
        (
            NameRule(r"iscsi:\S+ iqn\.1988-11\.com\.dell:01\.array\.(?P<system>[0-9a-f]{12})", "me-iscsi"),
            NameRule(r"iscsi:\S+ iqn\.[0-9-]+\.com\.hpe?:storage\.(?P<system>msa[0-9a-z]+\.[0-9a-f]+)", "msa-iscsi"),
            NameRule(r"fc:\S+ 208000c0ff(?P<system>[0-9a-f]{6})", "me-fc"),
        ),
    ),
    # Each SVM has its own names, so different names do not prove different arrays.
    Family("NETAPP LUN( C-Mode)?|.*NetApp ONTAP Controller", unique_node_names=True, moves_ports=True, virtual_ports=True),
)
OTHER_FAMILY = Family("other")
UNKNOWN_FAMILY = Family("unknown", moves_ports=True, virtual_ports=True)
"""The family of a port whose product no node can read. It may be any family, so it has all their risks."""


class Origin(NamedTuple):
    """What a rule reads from the names of a port. `scheme` and `controller` may be empty."""

    scheme: str
    system: str
    controller: str


class PortProfile(NamedTuple):
    """What all nodes together report about one array port. A name on which they disagree is empty."""

    vendor: str = ""
    product: str = ""
    node_name: str = ""
    port_group: int | None = None
    """The ALUA port group, if it is the same for all LUNs."""
    family: Family = UNKNOWN_FAMILY
    origin: Origin | None = None


def port_profiles(facts: Iterable[PortFacts]) -> dict[str, PortProfile]:
    """Combine the nodes' reports about each array port."""
    reports: dict[str, list[ArrayPort]] = defaultdict(list)
    for node_facts in facts:
        for port in node_facts.array_ports:
            reports[port.id].append(port)
    return {port: _profile(seen) for port, seen in reports.items()}


def _profile(reports: Sequence[ArrayPort]) -> PortProfile:
    origins = set()
    for report in reports:
        origin = _origin(report.vendor, report.product, f"{report.id} {report.node_name}"[:512])
        # A report without names is ignored. A node whose names fit no rule contradicts the others.
        if origin is not None or (report.vendor and report.product and report.node_name):
            origins.add(origin)
    groups = {group for report in reports for group in report.port_groups}
    vendor, product = _agreed(report.vendor for report in reports), _agreed(report.product for report in reports)
    return PortProfile(
        vendor,
        product,
        _agreed(report.node_name for report in reports),
        min(groups) if len(groups) == 1 and min(groups) >= 0 else None,
        _family(vendor, product),
        origins.pop() if len(origins) == 1 else None,
    )


def _agreed(values: Iterable[str]) -> str:
    distinct = set(values) - {""}
    return distinct.pop() if len(distinct) == 1 and AMBIGUOUS not in distinct else ""


@lru_cache(maxsize=64)
def _family(vendor: str, product: str) -> Family:
    model = f"{vendor} {product}".strip()[:128]
    for family in FAMILIES:
        if re.fullmatch(family.model, model):
            return family
    # Software targets report another product for each LUN, but their vendor shows that they are none of the families.
    has_other_vendor = bool(vendor) and not any(vendor in family.model for family in FAMILIES)
    return OTHER_FAMILY if has_other_vendor or (vendor and product) else UNKNOWN_FAMILY


@lru_cache(maxsize=1024)  # every node reports the same ports
def _origin(vendor: str, product: str, names: str) -> Origin | None:
    for rule in _family(vendor, product).rules:
        if match := re.fullmatch(rule.pattern, names):
            return Origin(rule.scheme, match["system"], rule.controller and rule.controller.format(match["unit"]))
    return None
