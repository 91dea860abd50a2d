"""The reasons why a node's report may lack LUNs, each with the step that removes it."""

from enum import StrEnum

from agent.cluster.san.caveats import WAIT, Retry


class ReportGap(StrEnum):
    """One reason, as a clause that follows the node's name."""

    NO_REPORT = "has not reported its paths"
    NO_MULTIPATHD = "cannot read its maps from multipathd"
    OMITTED_MAPS = "has more maps than it can report"
    OMITTED_NAMESPACES = "has more NVMe namespaces than it can report"
    OMITTED_LOSSES = "has lost more NVMe namespaces than it can report"
    UNKNOWN_USERS = "does not report all disks that it uses without a map"
    MERGED_LUNS = "has a LUN whose paths lead to different disks"
    WRONG_DISK = "has a map that leads to another disk"
    UNVERIFIED_PATHS = "has paths that may lead to another disk"


REMEDIES: dict[ReportGap, str | Retry] = {
    ReportGap.NO_REPORT: WAIT._replace(after=", or run `pathmesh doctor` <place:on that node>"),
    ReportGap.NO_MULTIPATHD: "Run `systemctl status multipathd` <place:on that node>",
    ReportGap.OMITTED_MAPS: "Remove the maps that it does not need",
    ReportGap.OMITTED_NAMESPACES: "Disconnect the namespaces that the node does not need",
    ReportGap.OMITTED_LOSSES: "Follow `pathmesh explain namespace-lost`",
    ReportGap.UNKNOWN_USERS: WAIT._replace(before="Check that its agent runs as root and that `multipath.storage_tools` is not off, and "),
    ReportGap.MERGED_LUNS: "Follow `pathmesh explain merged-luns`",
    ReportGap.WRONG_DISK: "Follow `pathmesh explain wrong-disk`",
    ReportGap.UNVERIFIED_PATHS: WAIT._replace(after=", or follow `pathmesh explain paths-unverified`"),
}
