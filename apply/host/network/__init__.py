"""The network below iSCSI sessions: TCP figures and pings."""
