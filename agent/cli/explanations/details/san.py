"""The exact conditions of the codes about the SAN and its parts."""

from collections.abc import Mapping

DETAILS: Mapping[str, str] = {
    "common-cause": (
        "Pathmesh names the fewest parts that explain all links that are down, and names all parts that explain them equally well. The "
        "cause can still widen for about 30 seconds. It does not prove that the part is broken: the cable, the switch port and the zoning "
        "of an array port all look like that port. A link is down if none of its paths works and at least one has failed or is lost. A "
        "standby path counts as working. The paths of a node that cannot reach its multipathd count neither for nor against a part. "
        "The last report of an unreachable node counts only for a fault that is older than that report. Its working paths clear a part "
        "only if the first path had failed at least 60 seconds before, and they never count as redundancy. "
        "The down paths of a node in maintenance are ignored. A part is blamed for the links that no other fault "
        "explains. While one controller is down, a failed port of its partner is therefore reported as that port, although no path "
        "through its fabric works. If a LUN has no path left while other LUNs work over the same links, the cause is that LUN, which was "
        "probably unmapped. One failed path, or some paths of one LUN, remain a problem of that LUN. If all iSCSI sessions use one group "
        "address, a failed switch is one problem for each host port, until you label their fabrics. Flapping, slow and erring paths are "
        "traced to a part too. An idle node cannot show that a path is slow, so the cause may name the links of the busy nodes instead of "
        "their common port."
    ),
    "last-path-in-maintenance": (
        "The error concerns LUNs that may be in use. It also appears if both controllers or both fabrics are in maintenance, and neither "
        "has gone down and returned. It is not raised for a path that only may lead through the part, or for a LUN with more than 32 "
        "paths. A new user of a path device is noticed with a delay. If no agent saw the part's outage, end its maintenance yourself."
    ),
    "maintenance-open": (
        "The hour begins when the part has gone down and returned. A part whose paths never went down gets no warning. To keep the "
        "maintenance, start it again with an end, such as `--expires 2d`."
    ),
    "controller-lost": (
        "A controller that the kernel gives up is lost immediately if a poll has seen it reconnecting. The agent therefore polls at least "
        "twice within the shortest `ctrl_loss_tmo`, unless the host is overloaded. With a `ctrl_loss_tmo` of 0, or while the agent is "
        "stopped, no poll sees the failure. It then looks like a deliberate disconnect. The warning takes up to 60 seconds, and an unused "
        "subsystem that loses all its controllers counts as detached."
    ),
    "namespace-lost": (
        "A namespace that disappears is lost unless the agent has seen it without a user first. It is also lost if it was in use until a "
        "reboot, if a storage or the configuration needs it, or if its last working path has failed. A namespace that is lost during the "
        "maintenance of a controller is a separate problem. The same applies if a live controller stops presenting a used namespace while "
        "another controller is lost."
    ),
    "bad-label": (
        "A label has at most 64 printable characters and no comma. The name of a port must be unique. You cannot remove the label that "
        "defines a part in maintenance."
    ),
    "cannot-accept": (
        "If a path has failed but still exists, repair it or remove its device. If no node reaches an array port, use `pathmesh san "
        "forget`. If a node has lost a whole LUN or NVMe namespace on purpose, use `pathmesh lun accept`. If the paths lead through a "
        "part in maintenance, end the maintenance first. If labels contradict the hosts, correct them or use `pathmesh san confirm "
        "labels`. For a changed or shrunk disk, two writers on one volume, or any other error, follow the problem's step. You can accept "
        "a LUN or mount that is missing after a boot, `running-on-copy`, and `mount-outdated`. You cannot accept a fact that the audit "
        "could not read."
    ),
    "copied-lun": (
        "The original is the LUN on which a node has remembered the group, or the `base` of a storage. No node has used the copy."
    ),
    "vg-on-two-luns": "The original is unknown, or a node has used the copy.",
}
