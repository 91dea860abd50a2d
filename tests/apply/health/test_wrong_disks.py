"""When the tracker of wrong disks looks at the maps' paths again."""

from apply.health.wrong_disks import WrongDiskTracker
from apply.multipathd.topology import DaemonPath, Map, PathGroup, Topology

TOPOLOGY = Topology((Map("361", sysfs="dm-0", path_groups=(PathGroup(paths=(DaemonPath("sda"),)),)),))


class Identities:
    """A kernel with one disk, which counts the questions about its map."""

    def __init__(self) -> None:
        self.inode = 1
        self.is_held = True
        self.questions = 0

    def instances(self) -> dict[str, int]:
        return {"sda": self.inode}

    def is_in_map(self, dev: str, map_dev: str, wwid: str) -> bool:
        self.questions += 1
        return self.is_held

    def other_wwids(self, dev: str, wwid: str) -> frozenset[str]:
        return frozenset()


def test_a_path_is_confirmed_until_the_kernel_shows_it_in_its_map_and_again_after_its_replacement() -> None:
    kernel = Identities()
    tracker = WrongDiskTracker(kernel)  # type: ignore[arg-type]
    counts = []
    for is_held, inode in [(False, 1), (True, 1), (True, 1), (True, 2), (True, 2)]:
        kernel.is_held = is_held
        kernel.inode = inode
        tracker.update(TOPOLOGY, {}, 0.0)
        counts.append(kernel.questions)
    assert counts == [1, 2, 2, 3, 3]
