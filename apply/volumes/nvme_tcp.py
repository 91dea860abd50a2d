"""The changes that an `nvmeof` storage makes to a host: connecting a controller, and setting its timeouts.

The kernel runs one connect at a time (`nvmf_dev_mutex` in drivers/nvme/host/fabrics.c). A connect that is killed while it waits for
that lock is lost, and one that holds the lock cannot be killed. So none is ever killed.
"""

import errno
import os
from pathlib import Path

from apply.host.kernel.nvme import controller_state
from apply.host.kernel.nvme_connections import (
    FabricController,
    fabric_controllers,
    is_in_boot_table,
    namespace_devices,
    open_attribute,
    private_devices,
)
from apply.host.run_command import ProgramRunner
from apply.volumes.inventory.reader import Inventory
from store.codes.storages import LOGIN_FAILED, LOGIN_REFUSED, NVME_KEY_REQUIRED, PORTAL_UNREACHABLE
from store.errors import UnavailableError
from store.threads import run_in_own_thread

CONNECT_SECONDS = 600.0
"""A target that hangs holds the kernel's lock for about a minute, and other software may have queued several such connects."""
_ROOT_MOUNTS = frozenset({"/", "/usr"})
_UNREACHABLE = (errno.ECONNREFUSED, errno.ETIMEDOUT, errno.EHOSTUNREACH, errno.ENETUNREACH)
_NEEDS_KEY = (os.strerror(errno.ENOKEY), os.strerror(errno.EKEYREJECTED), "pre-shared TLS key is missing")
"""The last one is the name of ENOKEY in libnvme."""


def controllers_of(root: Path, nqn: str) -> list[FabricController]:
    """Return the controllers of a subsystem, in any state and on any fabric. This call blocks."""
    return [controller for controller in fabric_controllers(root / "sys") if controller.nqn == nqn]


async def connect(programs: ProgramRunner, root: Path, nqn: str, portal: str) -> None:
    """Connect a controller that never gives up reconnecting. Raises UnavailableError unless the portal has a controller afterwards.

    The exit status decides nothing, because nvme-cli also fails if another program was faster.
    """
    address, _, port = portal.rpartition(":")
    options = ("--transport=tcp", f"--traddr={address.strip('[]')}", f"--trsvcid={port}", f"--nqn={nqn}", "--ctrl-loss-tmo=-1")
    # Some versions name the kernel's error only with `--verbose`. A second one would also print keys.
    output = await programs.run_modifying("nvme", "connect", *options, "--verbose", seconds=CONNECT_SECONDS)
    if any(controller.portal == portal for controller in await run_in_own_thread(controllers_of, root, nqn)):
        return
    text = output.stderr.lower()
    message = f"cannot connect {nqn} at {portal}"
    if any(name.lower() in text for name in _NEEDS_KEY):
        raise UnavailableError(f"{message}: the subsystem demands a key", code=NVME_KEY_REQUIRED)
    for name in map(os.strerror, _UNREACHABLE):
        if name.lower() in text:
            raise UnavailableError(f"{message}: {name}", code=PORTAL_UNREACHABLE)
    if os.strerror(errno.EIO).lower() in text:  # the kernel reports each status of the target in this way
        hint = (
            "Check the subsystem's name, that it allows the name in /etc/nvme/hostnqn, and that it demands no key. `dmesg` shows its answer"
        )
        raise UnavailableError(f"{message}: the target refused it", code=LOGIN_REFUSED, hint=hint)
    detail = output.error_summary if output.status else "nvme-cli reported no error, but there is no controller"
    raise UnavailableError(f"{message}: {detail}", code=LOGIN_FAILED, hint="Run `dmesg` to see the kernel's reason")


def set_timeouts(root: Path, controller: FabricController, fail_seconds: int) -> None:
    """Make a controller reconnect forever, and fail its I/O after `fail_seconds`. Raises OSError. This call blocks.

    The kernel starts that timer when the connection is lost. A value that is written later would be shown, but have no effect.
    """
    if not controller.reconnects_forever:
        _write(root, controller, "ctrl_loss_tmo", -1)
    if controller.fail_seconds != fail_seconds and controller_state(root / "sys", controller.name) == "live":
        _write(root, controller, "fast_io_fail_tmo", fail_seconds)


def _write(root: Path, controller: FabricController, attribute: str, seconds: int) -> None:
    file = open_attribute(root / "sys", controller.name, attribute)
    try:
        # The name may have passed to another controller since it was read. An open attribute stays bound to its device.
        if any(now.name == controller.name and now.portal == controller.portal for now in controllers_of(root, controller.nqn)):
            os.write(file, str(seconds).encode())
    finally:
        os.close(file)


def holds_root(root: Path, nqn: str) -> bool | None:
    """Return whether the host boots from a subsystem, or None if that is unknown. This call blocks."""
    controllers = controllers_of(root, nqn)
    if any(is_in_boot_table(root / "sys", controller) for controller in controllers):
        return True
    inventory = Inventory(root)
    private = [name for controller in controllers for name in private_devices(root / "sys", controller.name)]
    if not _ROOT_MOUNTS.isdisjoint(mount_points(inventory, [*namespace_devices(root / "sys", nqn), *private])):
        return True
    return None if inventory.unread else False


def mount_points(inventory: Inventory, disks: list[str]) -> list[str]:
    """Return where the disks, their partitions and the devices that are stacked on them are mounted. This call blocks."""
    devices = [device for name in disks if name for device in inventory.with_partitions(name)]
    return [place for device in (*devices, *inventory.above(devices)) for place in inventory.mount_points(device)]
