"""Booting guests with the real libvirt, QEMU and os-brick."""
