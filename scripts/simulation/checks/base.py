"""Checks of log compaction and snapshot installation (invariants 1 and 5)."""

from collections.abc import Iterable

from gossip.events import Rebase
from scripts.simulation.checks.oracle import State
from scripts.simulation.checks.state import StateChecks
from scripts.simulation.checks.tracked_edit import Known, Made
from scripts.simulation.world import product_hooks
from scripts.simulation.world.machine import Machine
from store.replica.auth.members import MEMBER_PREFIX, Member, MemberState, Role
from store.replica.clocks import Dot
from store.replica.edits import CHANGE, LATE, RESOLVE, decode_edit


class BaseChecks(StateChecks):
    """Checks of compactions, snapshots and repairs."""

    def rebasing(self, machine: Machine, effect: Rebase) -> None:
        """Check a new checkpoint.

        A compaction may only drop edits that all members have, and no live value. A replaced log is checked by `_check_snapshot`.
        """
        if effect.log is not None:
            self._transfer(machine, effect)
            return
        state, engine = self.notes[machine].state, machine.running
        assert state is not None
        members = [m for m in engine.replica.registry.by_name.values() if m.state is MemberState.JOINED and m.actor != machine.member.actor]
        checkpoint_keys = product_hooks.base_keys(effect.base)
        dropped = {key: numbers for key, numbers in state.siblings.items() if key not in checkpoint_keys}
        alive = {n for key, numbers in state.siblings.items() if key not in dropped for n in numbers}
        for key, numbers in dropped.items():
            for number in numbers:
                edit = self.oracle.edits[number]
                if edit.bit & self.collected:
                    continue
                if edit.changes[key] is not None or len(numbers) > 1:
                    self.fail(1, machine, f"compaction drops {key}, which has a value")
                self._stable(machine, edit, members)
                self.collected |= edit.bit
                self.world.happened["tombstone collected"] += 1
        for dot in effect.gone:
            compacted = self.oracle.by_dot.get(dot)
            if compacted is None or not state.known & compacted.bit:
                self.fail(5, machine, f"compaction drops {dot}, which the node does not have")
            elif compacted.number in alive and not compacted.bit & self.collected:
                self.fail(1, machine, f"compaction drops {dot}, whose value is still live")
            else:
                self._stable(machine, compacted, members)

    def _stable(self, machine: Machine, made: Made, members: Iterable[Member]) -> None:
        """Check that every member has stored the edit durably at some time."""
        for member in members:
            if not self.ever.get(member.actor, 0) & made.bit:
                self.fail(5, machine, f"compaction drops {made.dot}, which {member.name} never had")

    def _transfer(self, machine: Machine, effect: Rebase) -> None:
        """Check that each edit that only this node has is in the new log, is rewritten there, or no longer has any effect."""
        process = self.notes[machine]
        before = process.state
        assert before is not None and effect.log is not None
        edits = self.oracle.claimed(product_hooks.base_clock(effect.base))
        arrived = edits
        new_edits: list[Made] = []
        for raw in effect.log:
            edit = self.oracle.by_raw.get(raw)
            if edit is None:
                edit = self._authored(machine, decode_edit(raw), edits)
                new_edits.append(edit)
            edits |= edit.bit
            if edit not in new_edits:
                arrived = edits
        process.next_known = edits
        received_state = self.oracle.state(arrived)
        elsewhere = 0
        for other in self.world.machines.values():
            if other is not machine and not other.gone and not other.retired:
                elsewhere |= other.disk.known
        revoked = self.oracle.fallen(before.known | arrived)
        for orphan in self.oracle.members(before.known & ~edits):
            for key, value in orphan.changes.items():
                if orphan.number not in before.siblings.get(key, ()):
                    continue  # overwritten by a later edit, which is checked instead
                rewrites = [edit for edit in new_edits if edit.kind == LATE and edit.changes.get(key, orphan) == value]
                present = [self.oracle.edits[n] for n in received_state.siblings.get(key, ())]
                for edit in rewrites:
                    self._late(machine, orphan, edit, key, present)
                in_effect = any(edit.changes[key] == value for edit in present) or (value is None and not present)
                if rewrites or in_effect or self._void(orphan) or orphan.bit & revoked:
                    continue
                if orphan.dot in machine.disk.damaged or not self._may_write(machine, received_state, key):
                    self.excused |= orphan.bit  # the admin was alerted that this node cannot rewrite the edit
                elif not elsewhere & orphan.bit:
                    self.fail(1, machine, f"{key}: the edit {orphan.dot} is neither in the new log nor rewritten")
            self.orphaned |= orphan.bit

    def _late(self, machine: Machine, orphan: Made, made: Made, key: str, present: list[Made]) -> None:
        """Check that a late edit only overwrites values that the original edit had seen."""
        for sibling in present:
            if made.replaces(sibling, key) and not orphan.past >> sibling.number & 1:
                self.fail(1, machine, f"{key}: the late edit for {orphan.dot} replaces {sibling.dot}, which the original had not seen")

    def _may_write(self, machine: Machine, state: State, key: str) -> bool:
        """Return whether the machine is a member in `state` that may write the key. If not, no node can rewrite its orphaned edits."""
        own = MEMBER_PREFIX + machine.name
        winner = self.oracle.winner(own, state.siblings.get(own, ()), state.known)
        value = winner.changes[own] if winner else None
        if value is None or value["state"] != MemberState.JOINED.value or value["actor"] != machine.member.actor.hex():
            return False
        roles = {Role.ADMIN.value} if key.startswith((MEMBER_PREFIX, "cluster/")) else {Role.ADMIN.value, Role.EDITOR.value}
        return value["role"] in roles

    def _void(self, made: Made) -> bool:
        return made.kind not in (CHANGE, RESOLVE, LATE)

    def rebased_to(self, machine: Machine, effect: Rebase) -> Known:
        """Return the set of edits on the disk once the checkpoint is installed."""
        if effect.log is None:
            return machine.disk.known
        process = self.notes[machine]
        for edit in process.unasked:
            self.acknowledged[edit.number] = edit
        self._holds(machine, process.next_known)
        return process.next_known

    def forgot(self, dot: Dot) -> None:
        """Treat a deletion that fault injection removed as compacted, so that its absence is not a violation."""
        self.collected |= self.oracle.by_dot[dot].bit
        self.world.happened["deletion forgotten"] += 1
