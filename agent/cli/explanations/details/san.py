"""The exact conditions of the codes about the SAN and its parts."""

from collections.abc import Mapping

DETAILS: Mapping[str, str] = {
    "common-cause": (
        "A link is down if none of its paths works and at least one has failed or is lost. A standby path counts as working. The paths of "
        "a node that is unreachable, or cannot reach its multipathd, count neither for nor against a part. The down paths of a node in "
        "maintenance are ignored. A part is blamed for the links that no other fault explains. While one controller is down, a failed port "
        "of its partner is therefore reported as that port, although no path through its fabric works. If a LUN has no path left while "
        "other LUNs work over the same links, the cause is that LUN, which was probably unmapped. One failed path, or some paths of one "
        "LUN, remain a problem of that LUN."
    ),
    "last-path-in-maintenance": (
        "The error concerns LUNs that may be in use. It also appears if both controllers or both fabrics are in maintenance, and neither "
        "has gone down and returned. It is not raised for a path that only may lead through the part, or for a LUN with more than 32 "
        "paths. A new user of a path device is noticed with a delay."
    ),
    "maintenance-open": "The hour begins when the part has gone down and returned. A part whose paths never went down gets no warning.",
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
}
