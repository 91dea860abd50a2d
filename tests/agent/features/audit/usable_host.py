"""The sysfs and /proc files of a host with one map of two paths, for the tests of unusable LUNs."""

import os
import time
from collections import Counter, defaultdict

WWID = "36001"
UPTIME = 1000


class Host:
    def __init__(self, root):
        self.root = root
        self.booted_at = int(time.time()) - UPTIME
        self._counts = defaultdict(Counter)
        self.write("proc/uptime", f"{UPTIME}.00 0.00")
        self.write("proc/self/mountinfo", "")
        self.stack("dm-0", "data", f"mpath-{WWID}")
        self.io()

    def write(self, path, content):
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        (self.root / path).write_text(f"{content}\n")

    def stack(self, kernel, name, uuid, *below):
        for file, content in {"dev": f"254:{kernel[3:]}", "dm/name": name, "dm/uuid": uuid}.items():
            self.write(f"sys/block/{kernel}/{file}", content)
        for lower in below:
            self.write(f"sys/block/{lower}/holders/{kernel}", "")

    def io(self, paths=("sda", "sdb"), through="dm-0", **growth):
        """Add `reads` and `writes`, and `good` and `bad` SCSI commands, to each path."""
        for dev in (*paths, *[through] * len(paths)):
            counts = self._counts[dev]
            counts.update(growth)
            self.write(f"sys/block/{dev}/stat", f"{counts['reads']} 0 0 0 {counts['writes']} 0")
            self.write(f"sys/block/{dev}/device/iodone_cnt", hex((counts["good"] + counts["bad"]) % 2**32))
            self.write(f"sys/block/{dev}/device/ioerr_cnt", hex(counts["bad"] % 2**32))

    def mount(self, kernel="dm-0", *, at=500, where="/srv", journal=True):
        """Mount ext4 at this uptime, in place of an earlier mount."""
        directory = self.root / "sys/fs/ext4" / kernel
        if directory.exists():
            directory.rename(self.root / f"unmounted-{at}")  # keeps its inode in use
        self.write(f"sys/fs/ext4/{kernel}/journal_task", 77 if journal else "<none>")
        self.write("proc/77/stat", f"77 (jbd2/{kernel}-8) S {'0 ' * 18}{at * os.sysconf('SC_CLK_TCK')} 0")
        self.write("proc/self/mountinfo", f"1 1 254:{kernel[3:]} / {where} ro - ext4 none rw" if where else "")
        self.errors(0, 0, kernel)

    def errors(self, count, at, kernel="dm-0"):
        self.write(f"sys/fs/ext4/{kernel}/errors_count", count)
        self.write(f"sys/fs/ext4/{kernel}/last_error_time", self.booted_at + at if count else 0)
