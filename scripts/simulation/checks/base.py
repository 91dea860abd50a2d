"""Checks of log compaction and snapshot installation (invariants 1 and 5)."""

from collections.abc import Iterable

from gossip.events import InstallCheckpoint
from scripts.simulation.checks.oracle import ExpectedState
from scripts.simulation.checks.state import StateChecks
from scripts.simulation.checks.tracked_edit import EditSet, TrackedEdit
from scripts.simulation.world import product_hooks
from scripts.simulation.world.machine import Machine
from store.replica.auth.members import MEMBER_PREFIX, Member, MemberState, Role
from store.replica.clocks import Dot
from store.replica.edits import CHANGE, LATE, RESOLVE, decode_edit


class CheckpointChecks(StateChecks):
    """Checks of compactions, snapshots and repairs."""

    def check_checkpoint(self, machine: Machine, effect: InstallCheckpoint) -> None:
        """Check a new checkpoint.

        A compaction may only drop edits that all members have, and no live value. A replaced log is checked by `_check_snapshot`.
        """
        if effect.log is not None:
            self._check_snapshot(machine, effect)
            return
        state, engine = self.processes[machine].state, machine.running
        assert state is not None
        members = [m for m in engine.replica.registry.by_name.values() if m.state is MemberState.JOINED and m.actor != machine.member.actor]
        checkpoint_keys = product_hooks.checkpoint_keys(effect.base)
        dropped = {key: numbers for key, numbers in state.siblings.items() if key not in checkpoint_keys}
        alive = {n for key, numbers in state.siblings.items() if key not in dropped for n in numbers}
        for key, numbers in dropped.items():
            # A deletion is alone on this node if a concurrent deletion was compacted before it arrived.
            remaining = [self.oracle.edits[number] for number in numbers if not self.oracle.edits[number].bit & self.compacted]
            for edit in remaining:
                if edit.changes[key] is not None or len(remaining) > 1:
                    self.fail(1, machine, f"compaction drops {key}, which has a value")
                self._check_stable(machine, edit, members)
                self.compacted |= edit.bit
                self.world.coverage["tombstone collected"] += 1
        for dot in effect.gone:
            compacted = self.oracle.by_dot.get(dot)
            if compacted is None or not state.edits & compacted.bit:
                self.fail(5, machine, f"compaction drops {dot}, which the node does not have")
            elif compacted.number in alive and not compacted.bit & self.compacted:
                self.fail(1, machine, f"compaction drops {dot}, whose value is still live")
            else:
                self._check_stable(machine, compacted, members)

    def _check_stable(self, machine: Machine, edit: TrackedEdit, members: Iterable[Member]) -> None:
        """Check that every member has stored the edit durably at some time."""
        for member in members:
            if not self.ever_stored.get(member.actor, 0) & edit.bit:
                self.fail(5, machine, f"compaction drops {edit.dot}, which {member.name} never had")

    def _check_snapshot(self, machine: Machine, effect: InstallCheckpoint) -> None:
        """Check that each edit that only this node has is in the new log, is rewritten there, or no longer has any effect."""
        process = self.processes[machine]
        before = process.state
        assert before is not None and effect.log is not None
        edits = self.oracle.covered_by(product_hooks.checkpoint_clock(effect.base))
        arrived = edits
        new_edits: list[TrackedEdit] = []
        for raw in effect.log:
            edit = self.oracle.by_raw.get(raw)
            if edit is None:
                edit = self._register_authored(machine, decode_edit(raw), edits)
                new_edits.append(edit)
            edits |= edit.bit
            if edit not in new_edits:
                arrived = edits
        process.next_edits = edits
        received_state = self.oracle.state(arrived)
        elsewhere = 0
        for other in self.world.machines.values():
            if other is not machine and not other.gone and not other.retired:
                elsewhere |= other.disk.edit_set
        revoked = self.oracle.revoked(before.edits | arrived)
        for orphan in self.oracle.edits_in(before.edits & ~edits):
            for key, value in orphan.changes.items():
                if orphan.number not in before.siblings.get(key, ()):
                    continue  # overwritten by a later edit, which is checked instead
                rewrites = [edit for edit in new_edits if edit.kind == LATE and edit.changes.get(key, orphan) == value]
                present = [self.oracle.edits[n] for n in received_state.siblings.get(key, ())]
                for edit in rewrites:
                    self._check_late_edit(machine, orphan, edit, key, present)
                in_effect = any(edit.changes[key] == value for edit in present) or (value is None and not present)
                if rewrites or in_effect or self._has_no_effect(orphan) or orphan.bit & revoked:
                    continue
                if orphan.dot in machine.disk.damaged or not self._may_write(machine, received_state, key):
                    self.excused |= orphan.bit  # the admin was alerted that this node cannot rewrite the edit
                elif not elsewhere & orphan.bit:
                    self.fail(1, machine, f"{key}: the edit {orphan.dot} is neither in the new log nor rewritten")
            self.orphaned |= orphan.bit

    def _check_late_edit(self, machine: Machine, orphan: TrackedEdit, late_edit: TrackedEdit, key: str, present: list[TrackedEdit]) -> None:
        """Check that a late edit only overwrites values that the original edit had seen."""
        for sibling in present:
            is_compacted_deletion = sibling.bit & self.compacted and sibling.changes[key] is None
            if is_compacted_deletion and not self._has_value(sibling.past & orphan.past, key):
                continue  # the only trace of a compacted deletion is the absence of a value that the original had seen
            if late_edit.replaces(sibling, key) and not orphan.past >> sibling.number & 1:
                self.fail(1, machine, f"{key}: the late edit for {orphan.dot} replaces {sibling.dot}, which the original had not seen")

    def _has_value(self, edits: EditSet, key: str) -> bool:
        siblings = self.oracle.state(edits).siblings.get(key, ())
        return any(self.oracle.edits[number].changes[key] is not None for number in siblings)

    def _may_write(self, machine: Machine, state: ExpectedState, key: str) -> bool:
        """Return whether the machine is a member in `state` that may write the key. If not, no node can rewrite its orphaned edits."""
        own = MEMBER_PREFIX + machine.name
        winner = self.oracle.winner(own, state.siblings.get(own, ()), state.edits)
        value = winner.changes[own] if winner else None
        if value is None or value["state"] != MemberState.JOINED.value or value["actor"] != machine.member.actor.hex():
            return False
        roles = {Role.ADMIN.value} if key.startswith((MEMBER_PREFIX, "cluster/")) else {Role.ADMIN.value, Role.EDITOR.value}
        return value["role"] in roles

    def _has_no_effect(self, edit: TrackedEdit) -> bool:
        return edit.kind not in (CHANGE, RESOLVE, LATE)

    def record_checkpoint(self, machine: Machine, effect: InstallCheckpoint) -> EditSet:
        """Return the set of edits on the disk once the checkpoint is installed."""
        if effect.log is None:
            return machine.disk.edit_set
        process = self.processes[machine]
        for edit in process.unprompted:
            self.acknowledged[edit.number] = edit
        self._record_stored(machine, process.next_edits)
        return process.next_edits

    def on_tombstone_dropped(self, dot: Dot) -> None:
        """Treat a deletion that fault injection removed as compacted, so that its absence is not a violation."""
        self.compacted |= self.oracle.by_dot[dot].bit
        self.world.coverage["deletion forgotten"] += 1
