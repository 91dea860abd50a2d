"""The audit: whether failover and a reboot will work on every host. Its checks are pure functions of the nodes' reports."""
