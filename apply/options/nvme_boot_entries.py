"""The entries of the boot's list of NVMe/TCP controllers. `apply.host.nvme_boot_file` reads and writes that file."""

import re
from typing import NamedTuple

from store.shell import shell_command

NVME_BOOT_FILE = "/etc/multipath/pathmesh-nvme"


class BootEntry(NamedTuple):
    """One controller. `portal` is canonical, and `fast_io_fail_tmo` is in seconds, or -1 if I/O waits forever."""

    nqn: str
    portal: str
    fast_io_fail_tmo: int

    @property
    def address(self) -> str:
        """The IP address, without brackets."""
        return self.portal.rpartition(":")[0].strip("[]")

    @property
    def port(self) -> str:
        return self.portal.rpartition(":")[2]


def remove_entry_command(nqn: str, portal: str) -> str:
    """Return the command with which an admin removes an entry. It also works after Pathmesh has been uninstalled."""
    entry = BootEntry(nqn, portal, 0)
    fields = (re.sub(r"[][\\/.*^$]", r"\\\g<0>", field) for field in (nqn, entry.address, entry.port))
    pattern = r"\s\+".join(fields)
    return shell_command("sed", "-i", rf"/^\s*{pattern}\s/d", NVME_BOOT_FILE)
