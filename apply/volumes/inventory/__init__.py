"""The inventory of a host's block devices and their users. `reader.Inventory` is its entry point.

It reads only sysfs, /proc and /run, and sends no I/O to a device, so a dead LUN cannot block it. It has no policy: each caller decides
which uses count.
"""
