"""Hosts that boot like real ones under QEMU, and the kernel's NVMe/TCP target."""
