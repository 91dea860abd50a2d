"""LVM's autoactivation on shared LUNs: what it would activate, the guard against it, and the way to prevent it on one host."""
