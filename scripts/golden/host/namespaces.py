"""The record of the namespaces that a node expects of an NVMe subsystem, and the cells with their users and timeouts."""

from collections.abc import Iterator

import msgspec

from agent.host.storage.known_namespaces import SavedDevice, SavedScan
from apply.cells.audit.facts import facts_cell
from apply.cells.connections import ConnectionFacts, ReachedPort
from apply.cells.guests import Guest, Guests
from apply.cells.namespace_pages import with_pages
from apply.cells.nvme_subsystem import WRONG_SIZE, ListedNamespace, LostNamespace, NamespaceUsers, SubsystemDetail
from apply.health.baseline import Baseline, encode_baseline
from apply.health.nvme.namespaces import PresentNamespace, learn_namespaces
from apply.health.nvme.standby import STANDBY_PREFIX
from store.health.cells import NVME_SUBSYSTEM, Cell

CONTROLLER = "nvme:tcp:10.0.1.5>10.0.1.10:4420"


def namespace_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and the content of each file."""
    present = {"eui.01": PresentNamespace(1, frozenset({CONTROLLER})), "eui.02": PresentNamespace(7, frozenset({CONTROLLER}))}
    yield "expected.record", encode_baseline(learn_namespaces(Baseline(), present, [CONTROLLER], 0.0, 0.0))


def namespace_user_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and the content of each file."""
    names = ("eui.01", "eui.01/former-device", "eui.02/former-device")
    users = {name: NamespaceUsers(["pv:vg"], Guests([Guest("vm", number, "db")], 0, True)) for number, name in enumerate(names, 101)}
    namespaces = [ListedNamespace(1, "eui.01", 512, "healthy", {CONTROLLER: "optimized"})]
    detail = SubsystemDetail(namespaces=namespaces, lost_namespaces=[LostNamespace(2, "eui.02")], namespace_users=users)
    yield "subsystem.cell", msgspec.msgpack.encode(Cell(NVME_SUBSYSTEM, "nqn.a", "failed", (), detail.to_plain()))
    facts = ConnectionFacts([ReachedPort("nvme:10.0.1.10:4420", ["nqn.a"], loss_seconds=600)])
    yield "connections.cell", msgspec.msgpack.encode(facts_cell(ConnectionFacts.SUBJECT, facts, "", 0.0))


def namespace_page_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and the content of each file."""
    namespaces = [ListedNamespace(nsid, f"eui.{nsid}", 512, "healthy", {CONTROLLER: "optimized"}) for nsid in range(1, 67)]
    detail = SubsystemDetail(namespaces=namespaces, namespace_count=66, namespace_users={"eui.66": NamespaceUsers(["pv:vg"])})
    yield "subsystem.cells", msgspec.msgpack.encode(with_pages([Cell(NVME_SUBSYSTEM, "nqn.a", "healthy", (), detail.to_plain())]))


def namespace_device_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and the content of each file."""
    yield "last-scan.record", msgspec.json.encode(SavedScan("boot-1", (SavedDevice("nvme0n1", "259:1", "eui.01", {"dm-0": "LVM-a"}),)))


def standby_files() -> Iterator[tuple[str, bytes]]:
    """Yield the acceptance of standby paths, and the cell of a node that applies it."""
    yield "acceptance.json", msgspec.json.encode({f"{STANDBY_PREFIX}nqn.a": {"reason": "gateways"}})
    detail = SubsystemDetail(
        namespaces=[ListedNamespace(1, "eui.01", 512, "healthy", {CONTROLLER: "inaccessible"})], has_standby_paths=True
    )
    yield "subsystem.cell", msgspec.msgpack.encode(Cell(NVME_SUBSYSTEM, "nqn.a", "healthy", (), detail.to_plain()))


def namespace_access_files() -> Iterator[tuple[str, bytes]]:
    """Yield the cell of a node with a read-only namespace, and with a writable one whose path has the wrong size."""
    namespaces = [
        ListedNamespace(1, "eui.01", 512, "healthy", {CONTROLLER: "optimized"}, read_only=True),
        ListedNamespace(2, "eui.02", 512, "healthy", {CONTROLLER: WRONG_SIZE}, read_only=False),
    ]
    detail = SubsystemDetail(namespaces=namespaces)
    yield "subsystem.cell", msgspec.msgpack.encode(Cell(NVME_SUBSYSTEM, "nqn.a", "healthy", (), detail.to_plain()))


def withdrawn_files() -> Iterator[tuple[str, bytes]]:
    """Yield the cell of a node that has lost two namespaces, one of which a live controller should present."""
    detail = SubsystemDetail(lost_namespaces=[LostNamespace(1, "eui.01", is_withdrawn=True), LostNamespace(2, "eui.02")])
    yield "subsystem.cell", msgspec.msgpack.encode(Cell(NVME_SUBSYSTEM, "nqn.a", "failed", (), detail.to_plain()))
