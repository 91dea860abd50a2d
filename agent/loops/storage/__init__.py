"""The loop that polls volume groups and iSCSI sessions, and the actions on them."""
