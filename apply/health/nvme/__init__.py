"""Health of native NVMe multipath subsystems."""
