"""A small libvirt domain whose only program is a boot sector that keeps writing to its disk."""

import uuid
from dataclasses import dataclass
from xml.sax.saxutils import escape, quoteattr

WRITTEN = "."
FAILED = "E"
"""The characters that the boot sector prints to its serial port after each write."""

_SETUP = (
    b"\x31\xc0"  # xor ax, ax
    b"\x8e\xc0"  # mov es, ax
    b"\x8e\xd0"  # mov ss, ax
    b"\xbc\x00\x7c"  # mov sp, 0x7c00
)
_WRITE = (
    b"\xb8\x01\x03"  # mov ax, 0x0301    write one sector
    b"\xbb\x00\x7c"  # mov bx, 0x7c00    from this program's address
    b"\xb9\x02\x00"  # mov cx, 2         to the second sector
    b"\xba\x80\x00"  # mov dx, 0x80      of the first disk
    b"\xcd\x13"  # int 0x13              The BIOS sets the carry flag if the write fails.
)
_REPORT = (
    b"\xb0."  # mov al, WRITTEN
    b"\x73\x02"  # jnc over the next instruction
    b"\xb0E"  # mov al, FAILED
    b"\xba\xf8\x03"  # mov dx, 0x3f8     the first serial port
    b"\xee"  # out dx, al
)
_SLEEP = (
    b"\xb9\x24\x00"  # mov cx, 36        two seconds, in ticks of the timer
    b"\xfb"  # sti
    b"\xf4"  # hlt
    b"\xe2\xfd"  # loop back to hlt
)
_JUMP = b"\xeb"  # jmp, followed by a signed distance from the end of the instruction
_SIGNATURE = b"\x55\xaa"


def boot_sector() -> bytes:
    """Return a boot sector that writes the disk's second sector every two seconds, and prints each result."""
    body = _WRITE + _REPORT + _SLEEP
    distance = -(len(body) + 2)
    program = _SETUP + body + _JUMP + distance.to_bytes(1, signed=True)
    return program.ljust(510, b"\0") + _SIGNATURE


@dataclass(frozen=True)
class Domain:
    """A domain with one `disk`, which is the path of a device or of a raw image file.

    After an I/O error, the `error_policy` `stop` pauses the domain, and `report` passes the error on to it.
    """

    name: str
    disk: str
    error_policy: str

    @property
    def is_on_device(self) -> bool:
        return self.disk.startswith("/dev/")

    @property
    def serial_log(self) -> str:
        """The file with the results of its writes, on each host that has run it."""
        return f"/var/log/libvirt/qemu/{self.name}-serial.log"

    def definition(self) -> str:
        """Return the XML for `virsh define`. The UUID depends only on the name."""
        kind = "block" if self.is_on_device else "file"
        attribute = "dev" if self.is_on_device else "file"
        return f"""\
<domain type='qemu'>
  <name>{escape(self.name)}</name>
  <uuid>{uuid.uuid5(uuid.NAMESPACE_OID, self.name)}</uuid>
  <memory unit='MiB'>16</memory>
  <os><type arch='x86_64' machine='pc'>hvm</type></os>
  <devices>
    <disk type='{kind}' device='disk'>
      <driver name='qemu' type='raw' cache='none' error_policy={quoteattr(self.error_policy)}/>
      <source {attribute}={quoteattr(self.disk)}/>
      <target dev='vda' bus='virtio'/>
    </disk>
    <serial type='file'><source path={quoteattr(self.serial_log)} append='on'/></serial>
    <controller type='usb' model='none'/>
    <memballoon model='none'/>
  </devices>
</domain>
"""
