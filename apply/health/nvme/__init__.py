"""Health of native NVMe multipath subsystems, which the kernel manages without multipathd.

A *subsystem* is reached through *controllers* (its paths) and presents *namespaces* (its disks). The *ANA state* says how well a
controller reaches a namespace.
"""
