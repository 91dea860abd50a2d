"""Mixed-version clusters: nodes ignore unknown data, or store and relay it, without harm.

A future node is simulated with the current engine. While it runs, it knows one more kind of edit, writes unknown fields, or
supports other protocol versions.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any

import msgspec
import pytest

import store.replica.audit_user
import store.replica.feature_level
from gossip.wire import codec
from gossip.wire.codec import HEADER_BYTES, decode_message, encode_message
from gossip.wire.messages import MESSAGE_TYPES, Alive, Declined, Delta, Early, Fetch, Hello, Moved, Probe, Ranges
from gossip.wire.transport import MessageReceived
from scripts.golden import frames as golden_frames
from store.health.matrix import Freshness
from store.limits import limit
from store.replica.auth.members import MEMBER_PREFIX, Role, member_value
from store.replica.edits import Edit, decode_edit, encode_body
from store.replica.feature_level import KIND_LEVELS, LEVEL_KEY, MAX_LEVEL, level_value
from tests.support.edits import Scribe

Make = Callable[..., Any]
MERGE = "merge-9"
"""An edit kind that only future nodes know. It behaves like `change`."""
LATER = MAX_LEVEL + 1
"""The feature level that introduced that kind."""
UNKNOWN_CLASS = max(MESSAGE_TYPES) + 1
MORE = {"later": {"of": ["tomorrow", 2.5, None]}}


def lun(alias: str) -> dict[str, str]:
    return {"alias": alias}


def with_unknown_fields(value: Any) -> Any:
    """Return a message as plain data, with an unknown field added to every struct."""
    if isinstance(value, msgspec.Struct):
        fields = {name: with_unknown_fields(item) for name, item in msgspec.structs.asdict(value).items() if item is not msgspec.UNSET}
        return [*fields.values(), MORE] if value.__struct_config__.array_like else fields | MORE
    if isinstance(value, Mapping):
        return {name: with_unknown_fields(item) for name, item in value.items()}
    return [with_unknown_fields(item) for item in value] if isinstance(value, list | tuple) else value


def frames_with_unknown_fields(frames: tuple[bytes, bytes]) -> tuple[bytes, bytes]:
    """Return the frames of the same message as a later version might send it."""
    header, body = frames
    message = decode_message(header, body)
    if isinstance(message, Hello):
        message = msgspec.structs.replace(message, features=(*message.features, "teleportation", "x" * 64))
    more = msgspec.msgpack.encode(with_unknown_fields(message))
    return codec._HEADER.pack(b"PMSH", codec.MAJOR, codec.MINOR + 7, header[6], len(more), header[-8:]), more


@dataclass(frozen=True)
class Version:
    """The differences between one node's version and the current one."""

    kinds: frozenset[str] = frozenset()
    edit_fields: bool = False
    message_fields: bool = False
    speaks: tuple[int, int] = (codec.VERSION_MIN, codec.VERSION_MAX)


CURRENT = Version()


@dataclass
class VersionSwitch:
    """Activates a node's version while that node starts or handles an event, and the current version in between."""

    world: Any
    versions: dict[str, Version] = field(default_factory=dict)
    running: Version = CURRENT
    extended: Counter[str] = field(default_factory=Counter)
    """The number of messages of each type that were sent with unknown fields."""

    def get(self, kind: str) -> int | None:
        """Return the level that introduced an edit kind, if the active version knows it."""
        return LATER if kind in self.running.kinds else KIND_LEVELS.get(kind)

    @contextmanager
    def of(self, name: str) -> Iterator[None]:
        before, self.running = self.running, self.versions.get(name, CURRENT)
        self._activate()
        try:
            yield
        finally:
            self.running = before
            self._activate()

    def _activate(self) -> None:
        codec.VERSION_MIN, codec.VERSION_MAX = self.running.speaks
        store.replica.feature_level.MAX_LEVEL = LATER if self.running.kinds else MAX_LEVEL

    def upgrade(self, name: str, version: Version) -> None:
        """Restart the node with this version."""
        if self.world.nodes[name].running is not None:
            self.world.kill(name)
        self.versions[name] = version
        self.world.start(name)


@pytest.fixture
def mixed(world: Make, monkeypatch: pytest.MonkeyPatch) -> Callable[..., tuple[Any, VersionSwitch]]:
    """Return a factory for clusters in which the given nodes run other versions."""

    def make(
        count: int, versions: Mapping[str, Version], *, collect_edits: int = limit("collect_edits"), roles: Mapping[str, Role] | None = None
    ) -> tuple[Any, VersionSwitch]:
        w = world(count, start=False, seed=1, roles=roles)
        w.collect_edits = collect_edits
        switch = VersionSwitch(w, dict(versions))
        dispatch, start, transmit = w.dispatch, w.start, w._transmit

        def dispatched(node: Any, event: Any) -> None:
            with switch.of(node.name):
                dispatch(node, event)

        def started(name: str, **how: Any) -> None:
            with switch.of(name):
                start(name, **how)

        def transmitted(node: Any, key: str, message: Any, frames: tuple[bytes, bytes]) -> bool:
            if switch.running.message_fields:
                switch.extended[type(message).__name__] += 1
                frames = frames_with_unknown_fields(frames)
            sent: bool = transmit(node, key, message, frames)
            return sent

        def encoded(edit: Edit) -> bytes:
            if not switch.running.edit_fields:
                return encode_body(edit)
            return msgspec.msgpack.encode(msgspec.msgpack.decode(encode_body(edit)) | MORE)

        for target, name, value in (
            (w, "dispatch", dispatched), (w, "start", started), (w, "_transmit", transmitted), (store.replica.audit_user, "encode_body",
            encoded),
            (store.replica.feature_level, "KIND_LEVELS", switch),
        ):  # fmt: skip
            monkeypatch.setattr(target, name, value)
        for name in list(w.nodes):
            w.start(name)
        return w, switch

    return make


def write(w: Any, name: str, changes: Mapping[str, Any], **how: Any) -> Any:
    """Write an edit, wait for the acknowledgement and return the edit's dot."""
    request = w.edit(name, changes, **how)
    w.until(lambda: w.made(name, request), 1_000, "that the edit is made")
    return w.nodes[name].accepted[request]


def join(w: Any, sponsor: str, name: str, *first: str) -> Any:
    """Simulate a join. `first` lists the members that the new node knows initially, by default all."""
    write(w, sponsor, {MEMBER_PREFIX + name: member_value(Scribe.member(name, Role.ADMIN))})
    members = [m.name for m in w.nodes[sponsor].engine.replica.registry.active if m.name != name]
    node = w.add(name, bootstrap=list(first) or members)
    w.start(name)
    return node


def engine(w: Any, name: str) -> Any:
    return w.nodes[name].engine


def raise_level(w: Any, name: str = "n1") -> None:
    """Raise the feature level, so that the future edit kind may be written."""
    write(w, name, {LEVEL_KEY: level_value(LATER)})
    w.until(lambda: same_edits(w), 2_000, "that all have it")


def same_edits(w: Any, *names: str) -> bool:
    """Return whether these nodes, by default all running ones, have committed the same edits. Their states may still differ."""
    clocks = [node.engine.replica.registers.clock for node in w.up if not names or node.name in names]
    return all(clock == clocks[0] for clock in clocks)


def alarms(w: Any) -> Counter[str]:
    return sum((node.codes() for node in w.nodes.values()), Counter())


# -- messages -------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("name", golden_frames.sample_messages())
def test_unknown_fields_of_every_message_are_ignored(name: str) -> None:
    message = golden_frames.sample_messages()[name]
    header, body = frames_with_unknown_fields(encode_message(message))
    assert len(body) > len(encode_message(message)[1])
    found = decode_message(header, body)
    if isinstance(found, Hello):
        found = msgspec.structs.replace(found, features=found.features[:-2])
    assert found == message


def test_a_node_whose_messages_all_have_unknown_fields_takes_full_part(mixed: Make) -> None:
    later = Version(message_fields=True)
    w, switch = mixed(4, {"n3": later, "n4": later}, collect_edits=4)
    w.settled()
    for n in range(8):
        write(w, f"n{n % 4 + 1}", {"wwid/1": lun(f"a{n}")})
    w.report("n3", m1="degraded")
    w.until(lambda: w.converged() and all(w.shown(name, "n3") == {"m1": "degraded"} for name in w.nodes), 5_000)
    w.until(lambda: all(node.engine.counters["collections"] for node in w.up), 60_000, "that all collect")
    switch.versions["n5"] = later
    joined = join(w, "n1", "n5", "n3")  # it hands it the snapshot
    w.until(lambda: joined.engine.counters["snapshots_taken"] == 1 and w.converged(), 10_000, "that it has a snapshot")
    w.pause("n1")
    w.until(lambda: all(w.sees(name, "n1") is Freshness.OFFLINE for name in ("n2", "n3", "n4")), 20_000)
    w.resume("n1")
    w.until(lambda: w.all_see(Freshness.FRESH), 20_000)
    assert switch.extended.keys() >= {kind.__name__ for kind in {*MESSAGE_TYPES.values()} - {Ranges, Alive, Moved, Early, Declined}}
    assert switch.extended[Probe.__name__] and switch.extended[Fetch.__name__]
    assert "teleportation" in engine(w, "n1").peers[w.nodes["n3"].member.curve_key].hello.features
    for node in w.nodes.values():
        assert not node.engine.counters["messages_bad"] and not node.engine.counters["hellos_refused"]
    assert not alarms(w).keys() & {"bad-peer", "diverged", "version-mismatch", "snapshot-refused"}


def test_an_unknown_message_class_is_counted_and_its_sender_not_blamed(mixed: Make) -> None:
    w, _ = mixed(3, {})
    w.settled()
    body = msgspec.msgpack.encode({"what": "nobody knows"})
    session = engine(w, "n3").identity.session
    count = 3 * limit("bad_messages")
    for n in range(count):
        header = codec._HEADER.pack(b"PMSH", codec.MAJOR, codec.MINOR, UNKNOWN_CLASS + n % (256 - UNKNOWN_CLASS), len(body), session)
        w.dispatch(w.nodes["n1"], MessageReceived(w.nodes["n3"].member.curve_key, header, body))
        w.run(50)
    counters = engine(w, "n1").counters
    assert counters["messages_unknown"] == count
    assert not counters["messages_bad"] and not counters["peers_expelled"] and not alarms(w)
    assert w.all_see(Freshness.FRESH)
    write(w, "n3", {"defaults": {"x": "1"}})
    w.until(w.converged, 1_000, "that its edits are taken as ever")


def test_every_existing_message_class_is_known() -> None:
    assert all(
        len(encode_message(message)[0]) == HEADER_BYTES and encode_message(message)[0][6] < UNKNOWN_CLASS
        for message in golden_frames.sample_messages().values()
    )


# -- protocol versions ----------------------------------------------------------------------------------------------------


def test_nodes_whose_version_ranges_overlap_talk(mixed: Make) -> None:
    w, switch = mixed(3, {"n3": Version(speaks=(1, 4))})
    w.settled()
    write(w, "n3", {"defaults": {"x": "1"}})
    w.until(w.converged, 1_000)
    assert not alarms(w)
    switch.upgrade("n2", Version(speaks=(1, 9)))
    w.until(lambda: w.converged() and w.all_see(Freshness.FRESH), 10_000)
    assert not alarms(w)


def test_nodes_without_a_common_version_report_it_once_and_the_others_continue(mixed: Make) -> None:
    w, switch = mixed(4, {"n4": Version(speaks=(2, 3))})
    rest = ("n1", "n2", "n3")
    w.until(lambda: all(w.sees(a, b) is Freshness.FRESH for a in rest for b in rest if a != b), 10_000)
    w.report("n2", m1="healthy")
    write(w, "n1", {"defaults": {"x": "1"}})
    write(w, "n4", {"wwid/4": lun("alone")})
    w.run(90_000)
    assert w.converged(*rest) and w.value("n3", "defaults") == {"x": "1"} and w.value("n3", "wwid/4") is None
    assert w.shown("n3", "n2") == {"m1": "healthy"}
    for name in rest:
        found = [alarm for alarm in w.nodes[name].alarms if alarm.code == "version-mismatch"]
        assert [alarm.message for alarm in found] == ["node n4 supports protocol versions 2 to 3, but this node supports 1 to 1"]
        assert w.sees(name, "n4") is not Freshness.FRESH and not engine(w, name).connected("n4")
    assert w.nodes["n4"].codes() == {"version-mismatch": 3}, "one for each peer"
    assert alarms(w).keys() == {"version-mismatch"}
    switch.upgrade("n4", Version(speaks=(1, 3)))
    w.until(lambda: w.converged() and w.all_see(Freshness.FRESH), 20_000, "that all is well with a version that speaks both")
    assert w.value("n1", "wwid/4") == lun("alone")
    switch.upgrade("n4", Version(speaks=(2, 3)))
    w.run(20_000)
    assert all(w.nodes[name].codes()["version-mismatch"] == 2 for name in rest), "it is reported again if it recurs"


# -- edits with unknown fields --------------------------------------------------------------------------------------------


def test_unknown_fields_of_an_edit_survive_relays_restarts_and_snapshots(mixed: Make) -> None:
    w, _ = mixed(3, {"n3": Version(edit_fields=True)}, collect_edits=4)
    w.settled()
    w.partition(["n2", "n3"], ["n1"])
    dot = write(w, "n3", {"wwid/1": lun("of-tomorrow")})
    raw = engine(w, "n3").replica.raw(dot)
    assert msgspec.msgpack.decode(decode_edit(raw).body)["later"] == MORE["later"]
    w.until(lambda: engine(w, "n2").replica.raw(dot) == raw, 5_000, "that n2 has it")
    w.kill("n3")
    w.kill("n2")
    w.start("n2")
    assert engine(w, "n2").replica.raw(dot) == raw and w.value("n2", "wwid/1") == lun("of-tomorrow")
    w.heal()
    w.until(lambda: engine(w, "n1").replica.raw(dot) == raw, 10_000, "that n1 has it from a node that does not know the field")
    w.start("n3")
    w.until(w.converged, 10_000)
    for n in range(8):
        write(w, "n1", {"wwid/2": lun(f"a{n}")})
    w.until(lambda: all(node.engine.counters["collections"] for node in w.up), 60_000, "that all collect")
    w.kill("n3")
    joined = join(w, "n1", "n4")
    w.until(lambda: joined.engine.counters["snapshots_taken"] == 1 and w.converged(), 10_000, "that it has a snapshot")
    assert joined.engine.replica.raw(dot) == raw
    w.start("n3")
    w.until(lambda: w.converged() and w.all_see(Freshness.FRESH), 20_000)
    assert not any(node.engine.config_behind for node in w.up) and not alarms(w).keys() & {"diverged", "config-behind", "bad-peer"}


# -- edits of an unknown kind ---------------------------------------------------------------------------------------------

KNOWS = Version(kinds=frozenset({MERGE}))


def compaction_counts(w: Any) -> dict[str, int]:
    return {node.name: node.engine.counters["collections"] for node in w.up}


def test_an_edit_of_an_unknown_kind_moves_the_clock_and_nothing_else_until_the_upgrade(mixed: Make) -> None:
    """The edit sits on top of a checkpoint, because all earlier edits were compacted."""
    w, switch = mixed(4, {"n3": KNOWS, "n4": KNOWS}, collect_edits=4)
    w.settled()
    raise_level(w)
    for n in range(8):
        write(w, "n1", {"wwid/1": lun(f"a{n}"), "wwid/2": lun(f"b{n}")})
    w.until(lambda: all(compaction_counts(w).values()), 60_000, "that all collect")
    before = compaction_counts(w)

    dot = write(w, "n3", {"wwid/1": lun("merged"), "wwid/2": None}, kind=MERGE)
    raw = engine(w, "n3").replica.raw(dot)
    w.until(lambda: same_edits(w), 2_000, "that all have it")
    states = {name: engine(w, name).replica.registers.state_hash for name in w.nodes}
    assert states["n1"] == states["n2"] != states["n3"] == states["n4"]
    for name in ("n1", "n2"):
        assert engine(w, name).config_behind and engine(w, name).replica.raw(dot) == raw
        assert w.value(name, "wwid/1") == lun("a7") and w.value(name, "wwid/2") == lun("b7")
    for name in ("n3", "n4"):
        assert not engine(w, name).config_behind
        assert w.value(name, "wwid/1") == lun("merged") and w.value(name, "wwid/2") is None

    for n in range(8):
        write(w, "n4", {"wwid/3": lun(f"c{n}")})
    w.run(60_000)
    assert same_edits(w) and w.value("n1", "wwid/3") == lun("c7"), "what comes after it is folded all the same"
    after = compaction_counts(w)
    assert (after["n1"], after["n2"]) == (before["n1"], before["n2"]), "nothing goes while it is not known what it means"
    assert after["n3"] > before["n3"] and after["n4"] > before["n4"], "who knows it collects"
    assert not any(node.engine.diverged for node in w.up) and not alarms(w)["diverged"], "states are not compared"
    assert [w.nodes[name].codes() for name in w.nodes] == [{"config-behind": 1}, {"config-behind": 1}, {}, {}]

    w.kill("n1")
    w.start("n1")
    w.until(lambda: w.all_see(Freshness.FRESH) and same_edits(w), 10_000)
    assert engine(w, "n1").config_behind and w.value("n1", "wwid/1") == lun("a7"), "a restart alone changes nothing"
    switch.upgrade("n1", KNOWS)
    assert not engine(w, "n1").config_behind
    w.until(lambda: w.converged("n1", "n3", "n4") and same_edits(w), 10_000)
    assert w.value("n1", "wwid/1") == lun("merged") and w.value("n1", "wwid/2") is None
    w.until(lambda: compaction_counts(w)["n1"] > 0, 60_000, "that it collects again")
    assert engine(w, "n2").config_behind, "the other one is still of today"
    switch.upgrade("n2", KNOWS)
    w.until(lambda: w.converged() and w.all_see(Freshness.FRESH), 10_000)
    w.run(30_000)
    assert not any(node.engine.diverged for node in w.up) and not alarms(w)["diverged"]


def test_an_edit_of_an_unknown_kind_is_relayed_and_served_after_a_restart(mixed: Make) -> None:
    w, _ = mixed(3, {"n1": KNOWS, "n3": KNOWS})
    w.settled()
    raise_level(w)
    w.partition(["n2", "n3"], ["n1"])
    dot = write(w, "n3", {"wwid/1": lun("merged")}, kind=MERGE)
    follows = write(w, "n3", {"wwid/2": lun("after")})
    raw = engine(w, "n3").replica.raw(dot)
    w.until(lambda: engine(w, "n2").replica.has(follows), 5_000, "that n2 has them")
    w.kill("n3")
    w.kill("n2")
    w.start("n2")
    w.heal()
    w.until(lambda: engine(w, "n1").replica.has(follows), 10_000, "that n1 has them from a node that does not know the kind")
    assert engine(w, "n1").replica.raw(dot) == raw and w.value("n1", "wwid/1") == lun("merged")


def test_a_snapshot_of_an_older_node_gives_the_full_state_to_a_node_that_knows_the_kind(mixed: Make) -> None:
    w, switch = mixed(3, {"n3": KNOWS}, collect_edits=4)
    w.settled()
    raise_level(w)
    for n in range(8):
        write(w, "n1", {"wwid/1": lun(f"a{n}")})
    w.until(lambda: all(compaction_counts(w).values()), 60_000, "that all collect")
    dot = write(w, "n3", {"wwid/1": lun("merged")}, kind=MERGE)
    w.until(lambda: same_edits(w), 2_000, "that all have it")
    raw = engine(w, "n3").replica.raw(dot)
    w.kill("n3")
    switch.versions["n4"] = KNOWS
    for name, value in (("n5", "a7"), ("n4", "merged")):  # in this order all whom either can ask are behind
        joined = join(w, "n1", name)
        w.until(lambda: joined.engine.counters["snapshots_taken"] == 1 and same_edits(w), 10_000, "that it has a snapshot")  # noqa: B023
        assert joined.engine.replica.raw(dot) == raw and w.value(name, "wwid/1") == lun(value)
        assert joined.engine.config_behind is (name == "n5")
    w.start("n3")
    w.until(lambda: w.converged("n3", "n4") and same_edits(w), 20_000)
    assert not alarms(w)["diverged"] and not alarms(w)["snapshot-refused"]


def test_a_current_node_works_around_a_snapshot_that_it_does_not_understand(mixed: Make) -> None:
    """A node that knows the kind has applied such an edit to its checkpoint. A node that still has all edits serves them instead."""
    w, _ = mixed(3, {"n3": KNOWS}, collect_edits=4)
    w.settled()
    raise_level(w)
    write(w, "n3", {"wwid/1": lun("merged")}, kind=MERGE)
    for n in range(8):
        write(w, "n3", {"wwid/2": lun(f"a{n}")})
    w.until(lambda: compaction_counts(w)["n3"] > 0, 60_000, "that n3 collects")
    assert compaction_counts(w) == {"n1": 0, "n2": 0, "n3": compaction_counts(w)["n3"]}
    joined = join(w, "n1", "n4")
    w.until(lambda: joined.engine.member is not None and same_edits(w) and joined.engine.caught_up, 30_000, "that it has all edits")
    assert joined.engine.config_behind and joined.engine.counters["snapshots_taken"] == 0
    assert joined.codes()["bad-peer"] == 0 and not alarms(w)["diverged"]


def test_an_older_node_does_not_overwrite_changes_that_it_cannot_read(mixed: Make) -> None:
    """Its edit would causally follow the unknown edit and replace it, without any conflict being reported."""
    w, switch = mixed(3, {"n3": KNOWS})
    w.settled()
    raise_level(w)
    write(w, "n1", {"wwid/1": lun("first")})
    write(w, "n3", {"wwid/1": lun("merged")}, kind=MERGE)
    w.until(lambda: same_edits(w), 2_000)
    for changes in ({"wwid/1": lun("second")}, {"wwid/1": None}, {"defaults": {"x": "1"}}, {"overrides": {"text": "devices {\n}\n"}}):
        refused = w.edit("n1", changes)
        w.run(100)
        assert w.nodes["n1"].rejected[refused].code == "config-behind"
    write(w, "n1", {"ack/maintenance/n1": {"reason": "upgrade"}})
    w.until(lambda: same_edits(w), 2_000)
    assert w.value("n3", "wwid/1") == lun("merged")
    switch.upgrade("n1", KNOWS)
    w.until(lambda: w.all_see(Freshness.FRESH) and same_edits(w), 10_000)
    write(w, "n1", {"wwid/1": lun("second")})
    w.until(lambda: same_edits(w), 2_000)
    assert w.value("n3", "wwid/1") == lun("second")


def test_a_node_does_not_write_a_kind_that_it_does_not_know(mixed: Make) -> None:
    w, _ = mixed(2, {})
    w.settled()
    refused = w.edit("n1", {"wwid/1": lun("merged")}, kind=MERGE)
    w.run(100)
    assert w.nodes["n1"].rejected[refused].code == "forbidden" and not engine(w, "n2").config_behind


def test_a_kind_that_no_level_introduced_blocks_no_node(mixed: Make) -> None:
    """An editor could otherwise write such an edit to make all nodes consider themselves outdated and stop applying."""
    w, _ = mixed(4, {"n4": KNOWS}, collect_edits=4, roles={"n3": Role.EDITOR})
    w.settled()
    write(w, "n1", {"wwid/1": lun("first")})
    w.until(lambda: same_edits(w), 2_000)
    clock, raws = dict(engine(w, "n1").replica.registers.clock), []
    for n, kind in enumerate((MERGE, "nonsense", MERGE)):
        strange = Scribe.edit("n3", {"wwid/1": lun(f"strange{n}"), "wwid/2": None}, clock, kind=kind)
        clock[strange.edit.actor] = strange.edit.counter
        raws.append(strange.raw)
    header, body = encode_message(Delta(edits=tuple(raws)), engine(w, "n3").identity.session)
    w.dispatch(w.nodes["n1"], MessageReceived(w.nodes["n3"].member.curve_key, header, body))
    w.until(lambda: same_edits(w) and engine(w, "n1").replica.has(strange.dot), 5_000, "that all have them")
    for node in w.up:
        assert not node.engine.config_behind and node.engine.replica.raw(strange.dot) == raws[-1]
        assert w.value(node.name, "wwid/1") == lun("first")
        assert node.engine.counters["edits_impossible"] == len(raws) and not node.engine.counters["edits_void"]
        found = [alarm.message for alarm in node.alarms if alarm.code == "edits-impossible"]
        assert found and all("n3" in message for message in found)
    for n in range(8):
        write(w, "n2", {"wwid/1": lun(f"a{n}")})
    w.until(lambda: w.converged() and all(compaction_counts(w).values()), 60_000, "that writes and compactions continue")
    joined = join(w, "n1", "n5")
    w.until(lambda: joined.engine.counters["snapshots_taken"] == 1 and w.converged(), 10_000, "that snapshots continue")
    raise_level(w)
    write(w, "n4", {"wwid/1": lun("merged")}, kind=MERGE)
    w.until(lambda: same_edits(w), 2_000)
    assert {node.name for node in w.up if node.engine.config_behind} == {"n1", "n2", "n3", "n5"}, "it counts from the next level on"
    assert w.value("n4", "wwid/1") == lun("merged") and not alarms(w).keys() & {"diverged", "bad-peer", "snapshot-refused"}
