"""Access to the host outside multipathd: external programs, sysfs, udev, kernel events, and the identities of paths."""
