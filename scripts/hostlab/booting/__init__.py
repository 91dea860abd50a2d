"""Guests that boot like real hosts, with systemd, the Debian package of Pathmesh, and an iSCSI array outside the guests."""
