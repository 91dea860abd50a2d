"""The codes of the checks that each path can carry data."""

from store.codes.entry import CodeGroup

AUDIT_PATHS_CODES = CodeGroup("Audit: each path can carry data")

LARGE_FRAMES_LOST = AUDIT_PATHS_CODES.warning(
    "large-frames-lost",
    "an iSCSI path answers small pings but not full-size ones",
    "Allow the host's MTU on every switch port of this path, then run `pathmesh audit --refresh`",
    no_incident=True,
)
MTU_DIFFERS = AUDIT_PATHS_CODES.warning(
    "mtu-differs",
    "the nodes use different MTUs for one iSCSI portal",
    "Set the MTU that the switches and the array support in each node's network configuration. "
    "Then log the sessions out and in again, one path at a time",
)
LINK_ERRORS_GROWING = AUDIT_PATHS_CODES.warning(
    "link-errors-growing",
    "an error counter of a storage link is growing",
    "Check the cable, the optics and the switch port",
)
