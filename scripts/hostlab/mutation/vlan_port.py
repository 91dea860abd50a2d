"""A switch port that removes and adds a VLAN tag, for machines whose kernel has no 802.1Q: `vlan_port.py TAGGED UNTAGGED VLAN`.

It copies frames between two tap interfaces, and ends when one of them is deleted.
"""

import contextlib
import fcntl
import os
import select
import struct
import sys

_TUNSETIFF, _IFF_TAP, _IFF_NO_PI = 0x400454CA, 0x0002, 0x1000
_ADDRESSES = 12
"""The length of a frame's two addresses, which the tag follows."""


def _open_tap(name: str) -> int:
    descriptor = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(descriptor, _TUNSETIFF, struct.pack("16sH22x", name.encode(), _IFF_TAP | _IFF_NO_PI))
    return descriptor


def main() -> None:
    """Copy frames until an interface is deleted."""
    tagged, untagged = _open_tap(sys.argv[1]), _open_tap(sys.argv[2])
    tag = struct.pack(">HH", 0x8100, int(sys.argv[3]))
    with contextlib.suppress(OSError):
        while True:
            for source in select.select([tagged, untagged], [], [])[0]:
                frame = os.read(source, 65536)
                addresses, rest = frame[:_ADDRESSES], frame[_ADDRESSES:]
                if source == untagged:
                    os.write(tagged, addresses + tag + rest)
                elif rest.startswith(tag):
                    os.write(untagged, addresses + rest.removeprefix(tag))


if __name__ == "__main__":
    main()
