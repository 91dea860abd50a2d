"""Models of a SAN with a disk that bypasses its map, or with paths that a report omits."""

from msgspec.structs import replace

from agent.cluster.san.graph import San
from agent.cluster.san.paths import Group, InUse, LunAccess, PathState, Pattern, SanPath
from tests.agent.cluster.san.scenarios import Scenario

FAILED, WORKING = PathState.FAILED, PathState.WORKING


def direct(host: str, target: str, lun: str = "raw", in_use: InUse = InUse.YES) -> Group:
    return Group(Pattern((SanPath(host, target, WORKING),), in_use, 1, True, LunAccess.DIRECT), frozenset({lun}))


def with_disk(site: Scenario, lun: str = "raw", in_use: InUse = InUse.YES) -> San:
    """Return the SAN in which n2 also uses a LUN directly, from h1 to a0."""
    san, disk = site.san(), direct(site.host_id("n2", "h1"), site.target_id("a0"), lun, in_use)
    return San([replace(node, groups=(*node.groups, disk)) if node.name == "n2" else node for node in san.nodes.values()], san.labels)


def truncated(site: Scenario) -> San:
    nodes = []
    for node in site.san().nodes.values():
        nodes.append(replace(node, groups=tuple(Group(pattern._replace(truncated=True), luns) for pattern, luns in node.groups)))
    return San(nodes, site.labels)
