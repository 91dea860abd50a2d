"""Log compaction: a compacted replica differs from an uncompacted one only in the size of its log."""

from collections.abc import Container, Iterable, Mapping
from dataclasses import dataclass, field

from hypothesis import HealthCheck, Phase, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, rule

from store.document import Options
from store.replica.auth.authorization import CLUSTER_KEY
from store.replica.auth.members import MEMBER_PREFIX, MemberState, Role, member_value
from store.replica.checkpoint import decode_checkpoint, encode_checkpoint
from store.replica.clocks import Dot, Vector, covers, dominates, join_clocks, meet_clocks
from store.replica.compaction import live_edits_at
from store.replica.edits import CHANGE, LATE, RESOLVE, SignedEdit, decode_edit
from store.replica.replica import Admission, Replica
from tests.support.edits import Scribe, Story

KEYS = ("defaults", "storage/san", "wwid/1", "wwid/2")
VALUES: st.SearchStrategy[Options | None] = st.none() | st.sampled_from(["1", "2"]).map(lambda v: {"x": v})
SESSIONS = st.sampled_from(["", "", "one", "two"])
MAX_NODES = 5


@dataclass
class OracleEdit:
    """An edit as the oracle sees it, without clocks: its ancestors, its changes and the dots that it replaces."""

    signed: SignedEdit
    ancestors: frozenset[Dot]
    named: Mapping[str, frozenset[Dot]]
    void: bool


class Oracle:
    """Computes the expected state of a set of edits from the ancestor relation alone."""

    def __init__(self) -> None:
        self.made: dict[Dot, OracleEdit] = {}

    def live(self, known: Iterable[Dot], key: str) -> set[Dot]:
        writers = [self.made[dot] for dot in known if key in self.made[dot].signed.edit.changes and not self.made[dot].void]

        def replaced(earlier: OracleEdit, later: OracleEdit) -> bool:
            seen = earlier.signed.dot in later.ancestors
            return seen and (key not in later.named or earlier.signed.dot in later.named[key])

        return {w.signed.dot for w in writers if not any(replaced(w, other) for other in writers)}

    def level(self, known: Iterable[Dot]) -> int:
        written = [made.signed.edit.changes.get("cluster/level") for dot in known if not (made := self.made[dot]).void]
        return max((int(value["level"]) for value in written if value is not None), default=1)

    def value(self, live: Iterable[Dot], key: str, known: Iterable[Dot]) -> Options | None:
        edits = [self.made[dot].signed.edit for dot in live]
        if self.level(known) > 1:  # for all keys used here, a value wins over a deletion
            edits = [edit for edit in edits if edit.changes[key] is not None]
        won = max(edits, key=lambda e: (e.lamport, e.actor), default=None)
        return won.changes[key] if won else None

    def distinct(self, live: Iterable[Dot], key: str) -> int:
        return len({str(self.made[dot].signed.edit.changes[key]) for dot in live})


@dataclass
class Node:
    """A node with two replicas of the same edits, of which only one is compacted."""

    name: str
    role: Role
    compacted: Replica
    uncompacted: Replica
    known: set[Dot]
    peer_clocks: dict[str, list[Vector]] = field(default_factory=dict)
    """The clocks received from each other node, oldest first."""


class CompactionMachine(RuleBasedStateMachine):
    """Nodes that write, exchange edits and clocks, join, leave, compact and restart, in any order."""

    def __init__(self) -> None:
        super().__init__()
        self.oracle = Oracle()
        self.nodes: list[Node] = []
        self.reported = 0

    @initialize()
    def found_cluster(self) -> None:
        founding = Scribe.founding("n0")
        self.nodes.append(Node("n0", Role.ADMIN, Scribe.replica(founding), Scribe.replica(founding), {founding.dot}))
        self.oracle.made[founding.dot] = OracleEdit(founding, frozenset(), {}, False)
        for role in (Role.ADMIN, Role.EDITOR):
            self.admit_member(self.nodes[0], role)

    # -- node actions --------------------------------------------------------------------------------------------------

    def active(self, node: Node) -> bool:
        member = node.uncompacted.registry.by_name.get(node.name)
        return member is not None and member.active

    def admit_member(self, sponsor: Node, role: Role) -> None:
        name = f"n{len(self.nodes)}"
        self.write(sponsor, {MEMBER_PREFIX + name: member_value(Scribe.member(name, role))})
        self.nodes.append(Node(name, role, sponsor.compacted.copy(), sponsor.uncompacted.copy(), set(sponsor.known)))

    def write(
        self,
        node: Node,
        changes: Mapping[str, Options | None],
        *,
        kind: str = CHANGE,
        covers: Mapping[str, Iterable[Dot]] | None = None,
        life: str = "",
    ) -> Dot:
        named = {key: frozenset(dots) for key, dots in (covers or {}).items()}
        signed = Scribe.edit(
            node.name, changes, node.uncompacted.registers.clock, lamport=node.uncompacted.registers.lamport + 1, kind=kind,
            covers={key: sorted(dots) for key, dots in named.items()}, life=life,
        )  # fmt: skip
        void = node.role is not Role.ADMIN and CLUSTER_KEY in changes
        self.oracle.made[signed.dot] = OracleEdit(signed, frozenset(node.known), named, void)
        self.commit_to(node, signed)
        return Dot(*signed.dot)

    def commit_to(self, node: Node, signed: SignedEdit) -> None:
        assert node.uncompacted.admit(signed) is node.compacted.admit(signed) is Admission.READY
        assert node.compacted.commit(signed) == node.uncompacted.commit(signed)
        node.known.add(signed.dot)
        self.check(node)

    def writers(self) -> list[Node]:
        return [node for node in self.nodes if self.active(node) and node.role is not Role.OBSERVER]

    @rule(
        data=st.data(), changes=st.dictionaries(st.sampled_from(KEYS), VALUES, min_size=1, max_size=3), life=SESSIONS,
    )  # fmt: skip
    def change(self, data: st.DataObject, changes: dict[str, Options | None], life: str) -> None:
        if writers := self.writers():
            self.write(data.draw(st.sampled_from(writers)), changes, life=life)

    @rule(data=st.data(), value=VALUES, life=SESSIONS)
    def resolve(self, data: st.DataObject, value: Options | None, life: str) -> None:
        contested = [(node, key) for node in self.writers() for key in node.compacted.registers.conflicts if key in KEYS]
        if contested:
            node, key = data.draw(st.sampled_from(contested))
            named = data.draw(st.sets(st.sampled_from([s.dot for s in node.compacted.registers.siblings(key)]), min_size=1))
            self.write(node, {key: value}, kind=RESOLVE, covers={key: named}, life=life)

    @rule(data=st.data(), key=st.sampled_from(KEYS), value=VALUES, life=SESSIONS)
    def write_late(self, data: st.DataObject, key: str, value: Options | None, life: str) -> None:
        """Write a late edit as after a snapshot merge. It never preserves a deletion that another node may have compacted."""
        if not (writers := self.writers()):
            return
        node = data.draw(st.sampled_from(writers))
        present = node.compacted.registers.siblings(key)
        if len(present) > 1 or any(s.value is not None for s in present):
            named = data.draw(st.sets(st.sampled_from([s.dot for s in present])))
            self.write(node, {key: value}, kind=LATE, covers={key: named}, life=life)
        elif data.draw(st.booleans()):
            self.write(node, {key: value}, kind=LATE, life=life)
        else:
            self.write(node, {key: None}, life=life)
            self.write(node, {key: value}, kind=LATE, covers={key: ()}, life=life)

    @rule(data=st.data(), life=SESSIONS)
    def write_unauthorized(self, data: st.DataObject, life: str) -> None:
        editors = [node for node in self.writers() if node.role is Role.EDITOR]
        if editors:
            node = data.draw(st.sampled_from(editors))
            if node.uncompacted.void_count < 8:
                self.write(node, {CLUSTER_KEY: {"id": "mine"}, "cluster/level": {"level": "3"}, "defaults": {"x": "mine"}}, life=life)

    @rule(data=st.data(), level=st.none() | st.integers(1, 3), life=SESSIONS)
    def raise_level(self, data: st.DataObject, level: int | None, life: str) -> None:
        if admins := [node for node in self.writers() if node.role is Role.ADMIN]:
            value = None if level is None else {"level": str(level)}
            self.write(data.draw(st.sampled_from(admins)), {"cluster/level": value}, life=life)

    @rule(data=st.data(), role=st.sampled_from(Role))
    def join(self, data: st.DataObject, role: Role) -> None:
        sponsors = [node for node in self.writers() if node.role is Role.ADMIN]
        if sponsors and len(self.nodes) < MAX_NODES:
            self.admit_member(data.draw(st.sampled_from(sponsors)), role)

    @rule(data=st.data(), retired=st.booleans())
    def remove_member(self, data: st.DataObject, retired: bool) -> None:
        """Let a node leave, or be retired by an admin that may not have its latest edits."""
        node = data.draw(st.sampled_from(self.nodes))
        by = data.draw(st.sampled_from([n for n in self.nodes if n.role is Role.ADMIN])) if retired else node
        known = by.uncompacted.registry.by_name.get(node.name)
        if known is None or not known.active or not self.active(by) or (retired and by is node) or node is self.nodes[0]:
            return
        state = MemberState.RETIRED if retired else MemberState.LEFT
        self.write(by, {MEMBER_PREFIX + node.name: member_value(Scribe.member(node.name, node.role, state))})

    @rule(data=st.data(), port=st.integers(1, 3))
    def move(self, data: st.DataObject, port: int) -> None:
        node = data.draw(st.sampled_from(self.nodes))
        if self.active(node):
            value = member_value(Scribe.member(node.name, node.role)) | {"endpoint": f"tcp://elsewhere:{port}"}
            self.write(node, {MEMBER_PREFIX + node.name: value})

    # -- replication ---------------------------------------------------------------------------------------------------

    def can_send(self, source: Node, target: Node) -> bool:
        member = target.uncompacted.registry.by_name.get(source.name)
        return source is not target and member is not None and member.active

    @rule(data=st.data(), most=st.integers(1, 6))
    def deliver(self, data: st.DataObject, most: int) -> None:
        pairs = [(s, t) for s in self.nodes for t in self.nodes if self.can_send(s, t) and s.known - t.known]
        if pairs:
            source, target = data.draw(st.sampled_from(pairs))
            self.send(source, target, most)

    def send(self, source: Node, target: Node, most: int, wanted: Container[Dot] | None = None) -> None:
        """Send the missing edits from the compacted log. If `wanted` is given, only those edits arrive."""
        if source.compacted.needs_snapshot(target.compacted.registers.clock):
            return
        raws, _ = source.compacted.edits_since(target.compacted.registers.clock, 10**9)
        assert raws == source.uncompacted.edits_since(target.uncompacted.registers.clock, 10**9)[0]
        for signed in map(decode_edit, raws[:most]):
            if wanted is None or signed.dot in wanted:
                self.commit_to(target, signed)

    @rule(data=st.data())
    def receive_clocks(self, data: st.DataObject) -> None:
        """Give one node the clocks of all others, which may cover edits that it does not have."""
        target = data.draw(st.sampled_from(self.nodes))
        for source in self.nodes:
            if self.can_send(source, target):
                target.peer_clocks.setdefault(source.name, []).append(dict(source.uncompacted.registers.clock))

    @rule(data=st.data())
    def spread_edit(self, data: st.DataObject) -> None:
        """Deliver one edit to every node that can receive it."""
        known = sorted(set[Dot]().union(*(node.known for node in self.nodes)))
        self.spread(data.draw(st.sampled_from(known)))

    def spread(self, dot: Dot) -> None:
        for _ in self.nodes:
            for source in self.nodes:
                for target in self.nodes:
                    if dot in source.known and dot not in target.known and self.can_send(source, target):
                        self.send(source, target, 10**9, self.oracle.made[dot].ancestors | {dot})

    def stable(self, node: Node) -> Vector:
        """Return the stable clock: the meet of each member's newest clock whose edits have all arrived here.

        A removed member counts until all remaining members have seen its removal.
        """
        own = node.uncompacted.registers.clock
        clocks: dict[str, Vector] = {node.name: dict(own)}
        departed: dict[str, Dot] = {}
        for name, member in node.uncompacted.registry.by_name.items():
            clocks.setdefault(name, next((c for c in reversed(node.peer_clocks.get(name, [])) if dominates(own, c)), {}))
            if not member.active:
                departed[name] = node.uncompacted.removals[member.actor].by
        staying = [name for name in clocks if name not in departed]
        for name, dot in departed.items():
            if all(covers(clocks[other], dot) for other in staying):
                del clocks[name]
        stable_clock = dict(own)
        for clock in clocks.values():
            stable_clock = meet_clocks(stable_clock, clock)
        return stable_clock

    @rule(data=st.data())
    def compact(self, data: st.DataObject) -> None:
        self.compact_node(data.draw(st.sampled_from(self.nodes)))

    def compact_node(self, node: Node) -> None:
        before = {s.dot: s.raw for s in node.compacted.edits()}
        stable = self.stable(node)
        compaction = node.compacted.plan_compaction(stable)
        assert {s.dot for s in node.compacted.edits()} == before.keys(), "a plan changes nothing"
        if compaction is None:
            return
        assert all(covers(stable, dot) for dot in compaction.removed)
        assert compaction.bytes == sum(len(before[dot]) for dot in compaction.removed)
        assert compaction.checkpoint == decode_checkpoint(encode_checkpoint(compaction.checkpoint))
        node.compacted.apply_compaction(compaction)
        assert {s.dot for s in node.compacted.edits()} == before.keys() - set(compaction.removed)
        assert node.compacted.stable_clock == join_clocks(stable, node.compacted.stable_clock)
        self.check(node)

    @rule(data=st.data())
    def restart(self, data: st.DataObject) -> None:
        node = data.draw(st.sampled_from(self.nodes))
        old = node.compacted
        base = decode_checkpoint(encode_checkpoint(old.checkpoint)) if old.checkpoint is not None else None
        new = Scribe.replica(*map(decode_edit, [s.raw for s in old.edits()]), base=base)
        assert_equivalent(new, old)
        node.compacted = new
        self.check(node)

    @rule(data=st.data())
    def rebuild_from_current_checkpoint(self, data: st.DataObject) -> None:
        """Check that a checkpoint at the current clock and the log also restore the whole state."""
        node = data.draw(st.sampled_from(self.nodes))
        assert_equivalent(Scribe.replica(*node.compacted.edits(), base=node.compacted.current_checkpoint()), node.compacted)

    # -- invariants ----------------------------------------------------------------------------------------------------

    def check(self, node: Node) -> None:
        compacted, uncompacted = node.compacted, node.uncompacted
        assert compacted.registers.clock == uncompacted.registers.clock
        assert compacted.registers.lamport == uncompacted.registers.lamport
        assert compacted.registers.state_hash == uncompacted.registers.state_hash
        assert compacted.registers.conflicts == uncompacted.registers.conflicts
        for key in KEYS:
            live = self.oracle.live(node.known, key)
            dots = {s.dot for s in compacted.registers.siblings(key)}
            expected = self.oracle.value(live, key, node.known)
            assert dots == live or (not dots and len(live) == 1 and expected is None)
            assert compacted.registers.value(key) == uncompacted.registers.value(key) == expected
            assert compacted.registers.in_conflict(key) == (self.oracle.distinct(live, key) > 1)
        assert compacted.registers.level == uncompacted.registers.level == self.oracle.level(node.known)
        assert compacted.registry.by_name == uncompacted.registry.by_name
        assert compacted.registry.contested == uncompacted.registry.contested
        assert compacted.authors == uncompacted.authors
        assert compacted._authors.unauthorized == uncompacted._authors.unauthorized
        for dot in node.known:
            assert compacted.has(dot)
            if not covers(compacted.stable_clock, dot):
                assert compacted.raw(dot) == uncompacted.raw(dot)

    def teardown(self) -> None:
        """Check that after convergence only live edits and the proofs of authorization remain."""
        if not self.nodes:
            return
        for _ in range(2 * len(self.nodes)):
            for source in self.nodes:
                for target in self.nodes:
                    if self.can_send(source, target):
                        self.send(source, target, 10**9)
        for target in self.nodes:
            for source in self.nodes:
                if self.can_send(source, target):
                    target.peer_clocks.setdefault(source.name, []).append(dict(source.uncompacted.registers.clock))
        there = [node for node in self.nodes if self.active(node)]
        if any(not dominates(a.uncompacted.registers.clock, b.uncompacted.registers.clock) for a in there for b in there):
            return  # a departed node sent some edits only to nodes that no longer accept them
        for node in there:
            self.compact_node(node)
            registers = node.uncompacted.registers
            live = {dot for key in registers for dot in self.oracle.live(node.known, key)}
            alone = {
                registers.siblings(key)[0].dot for key in registers if len(registers.siblings(key)) == 1 and registers.value(key) is None
            }
            kept = {s.dot for s in node.compacted.edits()}
            witnesses = node.compacted._authors.witnesses
            assert (live - alone) | witnesses <= kept <= live | witnesses
            assert not [key for key in node.compacted.registers if len(registers.siblings(key)) == 1 and registers.value(key) is None]
            assert node.compacted.plan_compaction(self.stable(node)) is None


def assert_equivalent(new: Replica, old: Replica) -> None:
    """Assert that two replicas have the same observable state."""
    assert new.registers.clock == old.registers.clock
    assert (new.registers.lamport, new.registers.level) == (old.registers.lamport, old.registers.level)
    assert new.registers.state_hash == old.registers.state_hash
    assert {key: new.registers.siblings(key) for key in new.registers} == {key: old.registers.siblings(key) for key in old.registers}
    assert new.registers.conflicts == old.registers.conflicts
    assert new.stable_clock == old.stable_clock
    assert (len(new), new.log_bytes, new.void_count, new.unknown_kinds) == (len(old), old.log_bytes, old.void_count, old.unknown_kinds)
    assert list(new.raw_edits()) == list(old.raw_edits())
    assert new.authors == old.authors
    assert new.removals == old.removals
    assert new._authors.unauthorized == old._authors.unauthorized
    assert new.registry.by_name == old.registry.by_name
    assert new.registry.contested == old.registry.contested
    for vector in (old.stable_clock, old.registers.clock, {}):
        assert new.needs_snapshot(vector) is old.needs_snapshot(vector)
        assert new.edits_since(vector, 900) == old.edits_since(vector, 900)


CompactionMachine.TestCase.settings = settings(
    stateful_step_count=50,
    phases=(Phase.explicit, Phase.generate),
    suppress_health_check=[HealthCheck.too_slow, HealthCheck.filter_too_much],
)
TestCompaction = CompactionMachine.TestCase


def test_a_replaced_value_does_not_return_when_the_edit_that_replaced_it_is_compacted():
    """The first edit stays in the log for its other key. The resolution replaces only the second edit, which is then removed."""
    story = Story()
    first = story.write("f", {"wwid/1": {"x": "old"}, "wwid/2": {}})
    second = story.write("f", {"wwid/1": {"x": "new"}}, first)
    resolution = story.write("f", {"wwid/1": {"x": "chosen"}}, second, kind=RESOLVE, covers={"wwid/1": [second.dot]})
    replica = Scribe.replica(*story.log)
    replica.apply_compaction(replica.plan_compaction(replica.registers.clock))
    assert replica.raw(first.dot) and not replica.raw(second.dot)
    live = live_edits_at(replica.registers.clock, ["wwid/1"], replica.checkpoint, replica._log, ())
    assert live == {"wwid/1": [resolution.edit]}


def test_the_live_values_include_those_written_since_the_last_compaction():
    story = Story()
    first = story.write("f", {"wwid/1": {"x": "old"}, "wwid/2": None})
    replica = Scribe.replica(*story.log)
    replica.apply_compaction(replica.plan_compaction(replica.registers.clock))
    replica.commit(later := story.write("f", {"wwid/1": {"x": "new"}}, first))
    assert live_edits_at(replica.registers.clock, ["wwid/1"], replica.checkpoint, replica._log, ()) == {"wwid/1": [later.edit]}
