"""Users in the kernel that do not register as holders: loop devices, external journals, and targets that export a device."""

from collections.abc import Iterator, Sequence

from apply.host.kernel.files import KernelFiles, kernel_name
from apply.host.kernel.mounts import Mount
from apply.volumes.inventory.loop_devices import backing_numbers
from apply.volumes.inventory.model import Use, UseKind

_REMOTE_FILE_SYSTEMS = ("nfs", "cifs", "smb", "ceph", "fuse", "9p", "ocfs2", "gfs2")
_LIO = "sys/kernel/config/target/core"
_NVME_TARGET = "sys/kernel/config/nvmet/subsystems"


def kernel_claims(files: KernelFiles, block_names: Sequence[str], mounts: Sequence[Mount]) -> Iterator[tuple[str, Use]]:
    """Yield each use with the number or the kernel name of its device. Both are empty if it uses a regular file."""
    yield from _loop_devices(files, block_names, mounts)
    yield from _external_journals(files, mounts)
    yield from _exports(files)


def _loop_devices(files: KernelFiles, block_names: Sequence[str], mounts: Sequence[Mount]) -> Iterator[tuple[str, Use]]:
    remote = tuple(f"{mount.where}/" for mount in mounts if mount.kind.startswith(_REMOTE_FILE_SYSTEMS))
    backing_files = {}
    for name in block_names:
        backing = files.text(f"sys/block/{name}/loop/backing_file") if name.startswith("loop") else ""
        if backing and not backing.startswith(remote):  # the query would wait for an unreachable server
            backing_files[name] = backing
    numbers = backing_numbers(files, backing_files)
    for name, backing in backing_files.items():
        yield numbers.get(name) or kernel_name(backing, files.root), Use(UseKind.LOOP, name)


def _external_journals(files: KernelFiles, mounts: Sequence[Mount]) -> Iterator[tuple[str, Use]]:
    for name in files.names("proc/fs/jbd2"):  # the name of an internal journal ends with its inode, and matches no device
        yield name, Use(UseKind.JOURNAL)
    for options in {mount.options for mount in mounts if mount.kind == "xfs"}:
        for option in options.split(","):
            if option.startswith(("logdev=", "rtdev=")):
                yield kernel_name(option.partition("=")[2], files.root), Use(UseKind.JOURNAL)


def _exports(files: KernelFiles) -> Iterator[tuple[str, Use]]:
    """Yield the devices that this host exports as a SCSI or NVMe target."""
    for adapter in files.names(_LIO):
        for name in files.names(f"{_LIO}/{adapter}"):
            if "udev_path" in files.names(f"{_LIO}/{adapter}/{name}"):
                yield kernel_name(files.text(f"{_LIO}/{adapter}/{name}/udev_path"), files.root), Use(UseKind.EXPORT, name)
    for name in files.names(_NVME_TARGET):
        for number in files.names(f"{_NVME_TARGET}/{name}/namespaces"):
            yield kernel_name(files.text(f"{_NVME_TARGET}/{name}/namespaces/{number}/device_path"), files.root), Use(UseKind.EXPORT, name)
