"""The usual causes of the codes in `store.codes.audit.failover`."""

CAUSES: dict[str, str] = {
    "lun-with-one-path": "The second fabric was never zoned, a portal has no session, or the LUN is mapped to only one port of the host.",
    "single-physical-port": "The ports are NPIV ports or VLANs of one physical port, or two NVMe/TCP interfaces are in one subnet.",
    "slow-failover": "`fast_io_fail_tmo` is off or not below `dev_loss_tmo`, or iscsid.conf has the values for a host without multipath.",
    "lun-on-one-controller": "The LUN was mapped to the ports of only one controller, or its target has sessions to only that one.",
    "requests-too-large": "A udev rule or a script lowers `max_sectors_kb` of the paths after the map has been created.",
}
