"""The inventory of a host's block devices and their users. `reader.Inventory` is its entry point.

It reads only sysfs, /proc and /run, and never opens a device, so it cannot hang. It has no policy: each caller decides which uses count.
"""
