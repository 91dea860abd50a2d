"""Access to the host outside multipathd: external programs, sysfs, udev, kernel events, and the identities of paths.

A *path identity* names a path in a way that stays the same when the kernel renumbers its devices.
"""
