"""The one periodic scan of all processes for the block devices that they have open or mounted, and for the images of guests.

The kernel announces neither, and the scan is expensive. Its pause therefore grows with its cost.
"""

import math
import os
import time
from collections.abc import Callable, Collection, Mapping
from pathlib import Path
from typing import NamedTuple

from apply.cells.guests import Guest
from apply.volumes.inventory.images import ImageUser, image_users
from apply.volumes.inventory.model import Process
from apply.volumes.inventory.reader import Inventory

PAUSE_FACTOR = 2000
"""The pause after a scan, as a multiple of its CPU time."""
MIN_PAUSE_SECONDS, MAX_PAUSE_SECONDS = 60.0, 600.0


class OpenFiles(NamedTuple):
    """The result of one scan, by device number. `mounted` are the devices that are mounted only outside the agent's namespace."""

    openers: Mapping[str, tuple[Process, ...]] = {}
    mounted: frozenset[str] = frozenset()
    unread: tuple[str, ...] = ()
    images: Mapping[str, frozenset[ImageUser]] = {}
    """It has an entry for each device that was searched."""


class OpenFileScanner:
    """The scanner of the host whose /proc is below `root`. Its callers share the last result, and may run in different threads."""

    def __init__(
        self, root: Path, monotonic: Callable[[], float] = time.monotonic, cpu_time: Callable[[], float] = time.thread_time
    ) -> None:
        self._root = root
        self._monotonic = monotonic
        self._cpu_time = cpu_time
        self._last = OpenFiles()
        self._image_devices: frozenset[str] = frozenset()
        self._due = -math.inf

    def expire(self) -> None:
        """End the pause, so that the next caller gets a new scan."""
        self._due = -math.inf

    def read_images(self, numbers: Collection[str]) -> dict[str, set[Guest]]:
        """Return the guests with an image on these devices. This call blocks.

        No open count reveals that such a guest has stopped or restarted, so the end of one also ends the pause.
        """
        last = self._last.images
        witnesses = {user.witness for number in numbers for user in last.get(number, ())}
        has_stopped = not all(os.path.lexists(self._root / witness) for witness in witnesses)
        images = self.read(fresh=has_stopped, images_on=numbers).images
        return {number: {user.guest for user in images[number]} for number in numbers if images.get(number)}

    def read(self, *, fresh: bool, images_on: Collection[str] = ()) -> OpenFiles:
        """Return the result of a new scan if `fresh` is set or the pause has ended, and otherwise the last one. This call blocks.

        Only the devices that some caller has named in `images_on` are searched for images. A new one ends the pause.
        """
        searched = self._image_devices = self._image_devices.union(images_on)
        if not fresh and self._monotonic() < self._due and all(number in self._last.images for number in images_on):
            return self._last
        started, inventory = self._cpu_time(), Inventory(self._root)
        processes = inventory.processes
        openers = {number: tuple(processes.openers(number)) for number in processes.open_devices}
        # If the agent's own mounts were kept, they would appear as foreign mounts after an unmount.
        mounted = processes.mounted - inventory.mounted
        result = self._last = OpenFiles(openers, mounted, inventory.unread, image_users(inventory, searched))
        pause = PAUSE_FACTOR * (self._cpu_time() - started)
        self._due = self._monotonic() + min(max(pause, MIN_PAUSE_SECONDS), MAX_PAUSE_SECONDS)
        return result
