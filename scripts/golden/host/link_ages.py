"""The cell in which a node reports the ages of its links, and the value that accepts a single point of failure."""

import json
from collections.abc import Iterator

import msgspec

from agent.cluster.san.checks.maintenance_progress import Phase, Restart, Window
from agent.cluster.san.parts import Link, Part, PartKind
from agent.cluster.view.san.watch import encode_restarts
from agent.features.audit.san.weaknesses import ACCEPTED_PREFIX, Weakness, identify
from agent.host.health.link_order import LinkOrder
from apply.cells.link_ages import LINK_AGES_CELL, LinkAge, LinkAges
from apply.health.path_history import PathHistory
from apply.health.saved_history import OtherDiskPath, SavedHistory, SharedHistory
from apply.health.sick.detector import Errors, Latency, PathRecord
from store.health.cells import Cell

AGES = LinkAges([LinkAge("fc:2100000e1e000101", "fc:524a937000bb0211", 12.5)], 3600.0, 42, {"n2": 7}, 5000.0)
ACCEPTANCE = {f"{ACCEPTED_PREFIX}5f0c2a91": {"reason": "test node", "message": "n3 depends on controller CT0 for 6 LUNs"}}


def link_age_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and the content of each file."""
    yield "ages.cell", msgspec.msgpack.encode(Cell(*LINK_AGES_CELL, "healthy", (), AGES.to_plain()))
    yield "accepted.json", json.dumps(ACCEPTANCE).encode()


def trial_request_files() -> Iterator[tuple[str, bytes]]:
    """Yield the cell of a node whose latest request for a poll is that of a trial."""
    yield "ages.cell", msgspec.msgpack.encode(Cell(*LINK_AGES_CELL, "healthy", (), LinkAges(request=42, full_request=40).to_plain()))


STOP_REQUEST = LinkAges([], request=43, answered={"n2": 7, "stop/n2": 8}, requests=(43, 42, 40))


def stop_request_files() -> Iterator[tuple[str, bytes]]:
    """Yield the cell of a node that has asked for `ok-to-stop`, and has answered such a request."""
    yield "ages.cell", msgspec.msgpack.encode(Cell(*LINK_AGES_CELL, "healthy", (), STOP_REQUEST.to_plain()))


LINK_ORDER = LinkOrder("boot-1", 20.0, ((("fc:2", "fc:b"), 100.0),), (("fc:1", "fc:a"),))
EARLIER_AGES = LinkAges([], last_change=500.0, earlier=[LinkAge("fc:2", "fc:b", 400.0)], earlier_others=480.0)


def link_order_files() -> Iterator[tuple[str, bytes]]:
    """Yield the record of a node with a down link, and its cell after a restart of the agent."""
    yield "links.json", msgspec.json.encode(LINK_ORDER)
    yield "ages.cell", msgspec.msgpack.encode(Cell(*LINK_AGES_CELL, "healthy", (), EARLIER_AGES.to_plain()))


SUSPECTED_AGES = LinkAges([LinkAge("fc:2", "fc:b", 4.0, suspected=True)], 3600.0, last_change=500.0)


def suspected_link_files() -> Iterator[tuple[str, bytes]]:
    """Yield the cell of a node that has counted a failure of an unknown path."""
    yield "ages.cell", msgspec.msgpack.encode(Cell(*LINK_AGES_CELL, "healthy", (), SUSPECTED_AGES.to_plain()))


_PAST = PathHistory(failures={"fc:2>b": (80.0, 90.0, 100.0)}, flapping_until={"fc:2>b": 700.0}, marginal_until={"fc:1>a": 650.0})
PATH_HISTORY = SavedHistory(
    "boot-1",
    maps=(SharedHistory(("3600a", "3600b"), _PAST),),
    subsystems=(SharedHistory(("nqn.2014-08.org.example:array",), _PAST),),
    sick={"3600a": {"fc:1>a": PathRecord(Latency(True, 0.0, 120.0), Errors(True, (), 60.0))}},
)


def path_history_files() -> Iterator[tuple[str, bytes]]:
    """Yield the record of a node with flapping, formerly marginal, slow and erring paths."""
    yield "paths.json", msgspec.json.encode(PATH_HISTORY)


OTHER_DISKS = SavedHistory("boot-1", other_disks=(OtherDiskPath("3600a", "sdc", 41_207),))


def other_disk_files() -> Iterator[tuple[str, bytes]]:
    """Yield the record of a node with a path that has answered as another disk."""
    yield "paths.json", msgspec.json.encode(OTHER_DISKS)


def restart_files() -> Iterator[tuple[str, bytes]]:
    """Yield the record and the cell that say that a part in maintenance has returned."""
    window, link = Window("controller:CT0", 1_800_000_000), Link("n1", "fc:2100000e1e000101", "fc:524a937000bb0201")
    yield "restarts.json", encode_restarts({window: Restart(Phase.RETURNED, (link,))})
    yield "ages.cell", msgspec.msgpack.encode(Cell(*LINK_AGES_CELL, "healthy", (), LinkAges(returned=dict([window])).to_plain()))


def return_time_files() -> Iterator[tuple[str, bytes]]:
    """Yield the record that also says when a part in maintenance has returned."""
    window, link = Window("controller:CT0", 1_800_000_000), Link("n1", "fc:2100000e1e000101", "fc:524a937000bb0201")
    yield "restarts.json", encode_restarts({window: Restart(Phase.RETURNED, (link,), returned_at=1_800_000_600)})


def acceptance_files() -> Iterator[tuple[str, bytes]]:
    """Yield an acceptance that says what it covers."""
    part = Part("controller:C0", PartKind.CONTROLLER, "C0", frozenset(), "controller C0")
    weakness = Weakness(identify(part.id, ["n3"]), (part,), ("n3",), frozenset(), True, ("n3",), "n3 depends on controller C0")
    yield "accepted.json", json.dumps({weakness.keys[0]: weakness.acceptance("test node")}).encode()
