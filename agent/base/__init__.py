"""The node's own foundations: settings, state directory, access control, systemd and timers."""
