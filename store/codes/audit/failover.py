"""The codes of the checks that failover will work, and in time."""

from store.codes.entry import CodeGroup

AUDIT_FAILOVER_CODES = CodeGroup("Audit: failover works, and in time")

LUN_WITH_ONE_PATH = AUDIT_FAILOVER_CODES.warning(
    "lun-with-one-path",
    "a SAN LUN in use has only one path",
    "Add a path through another host port and another array port: check the cabling, the zoning or the iSCSI logins, and the LUN masking. "
    "Use the LUN through a multipath map. If it has one path by design, accept this warning",
)
SINGLE_PHYSICAL_PORT = AUDIT_FAILOVER_CODES.warning(
    "single-physical-port",
    "the host ports of a LUN may all use one physical link",
    "Add a path through another physical port, or restore the links of the bond",
)
SLOW_FAILOVER = AUDIT_FAILOVER_CODES.warning(
    "slow-failover",
    "I/O stalls for more than 30 seconds when one path fails",
    "Set `fast_io_fail_tmo` to a few seconds and below `dev_loss_tmo`, and keep the pings of iSCSI on",
)
LUN_ON_ONE_CONTROLLER = AUDIT_FAILOVER_CODES.warning(
    "lun-on-one-controller",
    "all paths of a LUN lead to one controller",
    "Cable, zone and map the LUN to the ports of both controllers, then run `pathmesh lun rescan`. "
    "If its ports are already on two controllers, name these with `pathmesh san label`",
)
REQUESTS_TOO_LARGE = AUDIT_FAILOVER_CODES.warning(
    "requests-too-large",
    "a map sends larger requests than one of its paths accepts",
    "Raise the path's `max_sectors_kb` to that of the map, and remove the rule that lowered it",
)
ARRAY_SETTINGS = AUDIT_FAILOVER_CODES.info(
    "array-settings",
    "the grouping, priority, failback and queueing that are in effect for an array",
    "Compare the values with the guide of the array's vendor",
)
