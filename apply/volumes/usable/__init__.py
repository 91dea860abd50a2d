"""The detection of LUNs that are unusable although their paths are up. It reads only sysfs and /proc, and opens no device."""
