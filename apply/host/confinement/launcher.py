"""A script that confines its own process, and then replaces itself with a program: `launcher.py DIRECTORY PROGRAM [ARGUMENT...]`.

    the host offers               the program can write to
    Landlock                      DIRECTORY and its exceptions
    a mount namespace             DIRECTORY, /sys and device nodes; not used for programs that open block devices
    neither                       everything; ifupdown2 is not started, and LVM gets a copy of its devices file

This is a process of its own, because neither means can be undone, and Python code is unsafe between fork and exec beside threads.
It starts before every program, so it imports as little as possible, and nothing of Pathmesh.
"""

import ctypes
import os
import struct
import sys

STARTED = "pathmesh-launcher: started\n"
"""Precedes the program's standard error. Without it, the exit status is not the program's."""
FAILED = "pathmesh-launcher: failed: "
"""Precedes the reason why the program was not started."""

_DEVICE_MAPPER = "/dev/mapper/control"
DEVICE_PROGRAMS: dict[str, tuple[str, ...]] = {
    "blkid": (),
    "partx": (),
    "dmsetup": (_DEVICE_MAPPER,),  # libdevmapper opens it for writing, even for a query
    "lvm": (
        _DEVICE_MAPPER,  # LVM asks which devices are suspended, because reading one would hang
        "/run/lock",  # the locks that keep a report from reading a file while another command writes it
        "/run/lvm",  # the hints, which spare LVM from reading the devices that are not physical volumes
    ),
}
"""The programs that open block devices, each with the further places that it must write to. They can hang where no signal reaches
them, so they get no mount namespace."""
_LVM_SETTINGS = "/etc/lvm"
_IFUPDOWN2_STATE = "/var/tmp/network"
"""ifupdown2 fails if it can neither find nor create this directory, which systemd-tmpfiles removes after some weeks."""

# These system calls have the same numbers on all architectures except Alpha and MIPS, where the numbers are invalid.
_MOUNT_SETATTR, _LANDLOCK_CREATE_RULESET, _LANDLOCK_ADD_RULE, _LANDLOCK_RESTRICT_SELF = 442, 444, 445, 446

# See landlock(7).
_ASK_VERSION, _RULE_PATH_BENEATH = 1, 1
_WRITE_FILE, _REMOVE_AND_MAKE, _REFER, _TRUNCATE = 1 << 1, 0b1_1111_1111 << 4, 1 << 13, 1 << 14
_RIGHTS_BY_VERSION = {1: _WRITE_FILE | _REMOVE_AND_MAKE, 2: _REFER, 3: _TRUNCATE}
_PR_SET_NO_NEW_PRIVS = 38

# See mount_setattr(2).
_CLONE_NEWNS, _MS_BIND, _MS_SLAVE = 0x20000, 0x1000, 1 << 19
_AT_FDCWD, _AT_NO_AUTOMOUNT, _AT_RECURSIVE, _MOUNT_ATTR_RDONLY = -100, 0x800, 0x8000, 1
_WITHOUT_DEVICE_NUMBER = (b"btrfs", b"zfs")

_SIGPIPE, _SIGXFSZ = 13, 25
_libc = ctypes.CDLL(None, use_errno=True)


def main(directory: str, program: str, *arguments: str) -> None:
    """Start the program. Return only if that has failed."""
    name = os.path.basename(program)
    try:
        is_ifupdown2 = name == "ifquery" and "ifupdown2" in os.path.realpath(program)
        lacks_state = is_ifupdown2 and not os.path.isdir(_IFUPDOWN2_STATE)
        is_confined = confine(name, directory, missing=_IFUPDOWN2_STATE if lacks_state else None)
        if is_ifupdown2 and not is_confined:
            reason = "it deletes files in /var/log/ifupdown2, and neither Landlock nor a mount namespace is available to prevent that"
            os.write(2, f"{FAILED}{reason}".encode())
            return
        if name == "lvm" and not is_confined and os.path.isdir(f"{_LVM_SETTINGS}/devices"):
            os.environ["LVM_SYSTEM_DIR"] = _copy_devices_files(directory)
        for number in (_SIGPIPE, _SIGXFSZ):  # Python ignores these signals, which the program would inherit
            _libc.signal(number, None)
        os.write(2, STARTED.encode())
        os.execv(program, [program, *arguments])
    except OSError as error:
        os.write(2, f"{FAILED}{error.strerror}".encode())


def confine(name: str, directory: str, missing: str | None) -> bool:
    """Confine this process for a program, and return whether the host has a means for that. Raises OSError if the means fails.

    `missing` is a directory that the program would create. In a namespace, `directory` takes the place of its parent.
    """
    version = landlock_version()
    wants_namespace = name not in DEVICE_PROGRAMS and (not version or missing is not None)
    has_namespace = wants_namespace and _enter_namespace()
    if has_namespace:
        _make_writable(directory, at=directory)
        if missing is not None:
            _make_writable(directory, at=os.path.dirname(missing))
    elif version and missing is not None:
        os.makedirs(missing, exist_ok=True)  # Landlock cannot redirect a write, or allow just one name
    if version:
        _restrict_writes(version, (directory, os.devnull, *DEVICE_PROGRAMS.get(name, ())))
    return has_namespace or bool(version)


def _copy_devices_files(directory: str) -> str:
    """Return a replacement for /etc/lvm with copies of the devices files. Even `vgs --readonly` updates the device names in them."""
    replacement = f"{directory}/lvm"
    os.makedirs(f"{replacement}/devices")
    for name in set(os.listdir(_LVM_SETTINGS)) - {"devices"}:
        os.symlink(f"{_LVM_SETTINGS}/{name}", f"{replacement}/{name}")
    for entry in os.scandir(f"{_LVM_SETTINGS}/devices"):
        if entry.is_file():
            with open(entry, "rb") as original, open(f"{replacement}/devices/{entry.name}", "wb") as copy:
                copy.write(original.read())
    return replacement


def landlock_version() -> int:
    """Return the version of Landlock's interface, or 0 if the kernel lacks it, or a system call filter refuses it."""
    try:
        return _system_call(_LANDLOCK_CREATE_RULESET, None, 0, _ASK_VERSION)
    except OSError:
        return 0


def _restrict_writes(version: int, writable: tuple[str, ...]) -> None:
    """Let Landlock refuse all writes, except to those of the `writable` files and directories that exist."""
    rights = sum(added for since, added in _RIGHTS_BY_VERSION.items() if since <= version)
    attributes = struct.pack("=Q", rights)
    ruleset = _system_call(_LANDLOCK_CREATE_RULESET, attributes, len(attributes), 0)  # all descriptors here are closed by exec
    for path in filter(os.path.exists, writable):
        allowed = rights if os.path.isdir(path) else rights & (_WRITE_FILE | _TRUNCATE)
        _system_call(_LANDLOCK_ADD_RULE, ruleset, _RULE_PATH_BENEATH, struct.pack("=Qi", allowed, os.open(path, os.O_PATH)), 0)
    try:
        _system_call(_LANDLOCK_RESTRICT_SELF, ruleset, 0)
    except PermissionError:
        # Only a process without CAP_SYS_ADMIN needs this flag. It would keep SELinux from giving a program its usual domain.
        _checked(_libc.prctl(_PR_SET_NO_NEW_PRIVS, *map(ctypes.c_ulong, (1, 0, 0, 0))))
        _system_call(_LANDLOCK_RESTRICT_SELF, ruleset, 0)


def _enter_namespace() -> bool:
    """Move into a read-only slave of the host's mount namespace. Return False, with nothing mounted, if that is not possible."""
    try:
        with open("/proc/self/mountinfo", "rb") as table:
            if not follows_unmounts(table.read()):
                return False
        has_writable_sysfs = os.access("/sys", os.W_OK)
        _set_attributes("/", 0)  # this changes nothing, but fails before Linux 5.12
        _checked(_libc.unshare(_CLONE_NEWNS))
        # One call changes all mounts or none. It looks up no mount point, so it triggers no automount and waits for no device.
        _set_attributes("/", _AT_RECURSIVE, add=_MOUNT_ATTR_RDONLY, propagation=_MS_SLAVE)
    except OSError:
        return False
    if has_writable_sysfs and os.path.ismount("/sys"):  # otherwise systemd's programs assume a container, and skip all devices
        _set_attributes("/sys", 0, clear=_MOUNT_ATTR_RDONLY)
    return True


def follows_unmounts(table: bytes) -> bool:
    """Return whether a slave of the namespace with this mountinfo would release each disk's file system when the host unmounts it.

    An unmount propagates only if the parent mount is shared, which is the default under systemd (mount_namespaces(7)).
    """
    private, parents_of_disks = set(), set()
    for line in table.splitlines():
        head, _, tail = line.partition(b" - ")
        mount, parent, device, _, _, _, *tags = head.split(b" ")
        if not any(tag.startswith((b"shared:", b"master:")) for tag in tags):
            private.add(mount)
        is_on_disk = not device.startswith(b"0:") or tail.split(b" ")[0] in _WITHOUT_DEVICE_NUMBER
        if is_on_disk and parent != mount:
            parents_of_disks.add(parent)
    return private.isdisjoint(parents_of_disks)


def _make_writable(directory: str, *, at: str) -> None:
    """Mount a directory writable. Call this only in the slave namespace, from which no mount propagates to the host."""
    _checked(_libc.mount(os.fsencode(directory), os.fsencode(at), None, ctypes.c_ulong(_MS_BIND), None))
    _set_attributes(at, 0, clear=_MOUNT_ATTR_RDONLY)


def _set_attributes(path: str, flags: int, *, add: int = 0, clear: int = 0, propagation: int = 0) -> None:
    """Change the attributes of a mount. Unlike a remount, this cannot change the file system, which the host shares."""
    attributes = struct.pack("=4Q", add, clear, propagation, 0)
    _system_call(_MOUNT_SETATTR, _AT_FDCWD, os.fsencode(path), flags | _AT_NO_AUTOMOUNT, attributes, len(attributes))


def _system_call(*arguments: int | bytes | None) -> int:
    return _checked(_libc.syscall(*(ctypes.c_long(value) if isinstance(value, int) else value for value in arguments)))


def _checked(result: int) -> int:
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


if __name__ == "__main__":
    main(*sys.argv[1:])
    sys.exit(1)
