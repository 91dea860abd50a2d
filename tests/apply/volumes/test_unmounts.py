"""The table of states: each state meets each event, which is made from changes of sysfs and of the mount table."""

import re
import shutil
from pathlib import Path

import pytest

from apply.host.kernel.system import MOUNT_TABLE, device_mounts
from apply.volumes import unmounts as module
from apply.volumes.unmounts import TRANSITIONS, Event, State, Unmounts, Watcher

KERNEL = "nvme0n1"
WAYS = {
    State.UNPROVEN: [],
    State.MOUNTED: [Event.MOUNT],
    State.UNMOUNTED: [Event.MOUNT, Event.UNMOUNT],
    State.MISSED: [Event.MOUNT, Event.GONE_IN_PAUSE],
}


def documented() -> dict[tuple[State, Event], State]:
    rows = re.findall(r"^ +(any|[A-Z]+) +([A-Z_]+) .* ([A-Z]+)$", module.__doc__, re.MULTILINE)
    return {(state, Event[event]): State[to] for source, event, to in rows for state in State if source in ("any", state.name)}


class Namespace:
    """A device and its mounts, as the watcher reads them."""

    def __init__(self, root: Path) -> None:
        self.root, self.unmounts, self.now = root, Unmounts(), 0.0
        (root / MOUNT_TABLE).parent.mkdir(parents=True)

    def _mounts(self, *places: str) -> frozenset:
        (self.root / MOUNT_TABLE).write_text("\n".join(f"70 1 259:1 / {place} rw - ext4 /dev/{KERNEL} rw" for place in places))
        return device_mounts(self.root)

    def cause(self, event: Event) -> None:
        shutil.rmtree(self.root / "sys", ignore_errors=True)
        if event in (Event.MOUNT, Event.UNMOUNT):
            device = self.root / "sys/block" / KERNEL
            device.mkdir(parents=True)
            (device / "dev").write_text("259:1")
            (self.root / "sys/dev/block").mkdir(parents=True)
            (self.root / "sys/dev/block/259:1").symlink_to(device)
        before = self._mounts() if event is Event.MOUNT else self._mounts("/srv")
        after = self._mounts("/srv") if event in (Event.MOUNT, Event.OUTLASTED) else self._mounts()
        self.now += 1
        self.unmounts.note_watcher(Watcher.DELAYED if event is Event.GONE_IN_PAUSE else Watcher.PROMPT)
        removed = self.unmounts.removed_namespaces(self.root)
        self.unmounts.update(self.root, before, after, self.now)
        self.unmounts.note_outlasted(removed)


def reach(root: Path, state: State) -> Namespace:
    namespace = Namespace(root)
    for event in WAYS[state]:
        namespace.cause(event)
    assert namespace.unmounts.device(KERNEL).state is state
    return namespace


def test_the_docstring_has_the_table() -> None:
    assert documented() == TRANSITIONS


@pytest.mark.parametrize("event", Event)
@pytest.mark.parametrize("state", State)
def test_each_event_leads_to_the_documented_state(tmp_path: Path, state: State, event: Event) -> None:
    namespace = reach(tmp_path, state)
    namespace.cause(event)
    assert namespace.unmounts.device(KERNEL).state is documented().get((state, event), state)


@pytest.mark.parametrize("watcher", Watcher)
@pytest.mark.parametrize("state", State)
def test_only_recent_evidence_excuses_a_removal(tmp_path: Path, state: State, watcher: Watcher) -> None:
    namespace = reach(tmp_path, state)
    unmounts, earlier, later = namespace.unmounts, namespace.now - 0.5, namespace.now + 0.5
    unmounts.note_watcher(watcher)
    is_unread = state is State.MOUNTED and watcher is Watcher.DELAYED
    assert unmounts.was_unmounted(KERNEL, earlier) == (state is State.UNMOUNTED)
    assert unmounts.was_missed(KERNEL, earlier) == (state is State.MISSED or is_unread)
    assert not unmounts.was_unmounted(KERNEL, later)
    assert unmounts.was_missed(KERNEL, later) == is_unread
