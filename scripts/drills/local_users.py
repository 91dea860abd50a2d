"""Being another local user towards a node; for root."""

import contextlib
import grp
import os
from collections.abc import Iterator

from scripts.cluster.nodes import Node
from scripts.drills.harness import Rig

NOBODY = 65534


def node_with_groups(rig: Rig) -> tuple[Node, int, int]:
    """A running node that others can walk to, its readers' group and its writers'. They are any two that the machine has."""
    readers, writers, *_ = (group for group in grp.getgrall() if group.gr_gid not in (0, NOBODY))
    [node] = rig.prepare(1, web=True)
    node.settings = {"api": {"group": readers.gr_name, "admin_group": writers.gr_name}}
    node.prepare()
    for directory in (rig.directory.parent, rig.directory, node.directory, node.socket.parent):
        directory.chmod(0o711)
    rig.found()
    return node, readers.gr_gid, writers.gr_gid


@contextlib.contextmanager
def nobody_in(*groups: int) -> Iterator[None]:
    """This process is nobody, in these groups. Connections that it makes meanwhile stay that user's."""
    own_group, own_groups = os.getegid(), os.getgroups()
    os.setgroups(groups)
    os.setegid(NOBODY)
    os.seteuid(NOBODY)
    try:
        yield
    finally:
        os.seteuid(0)
        os.setegid(own_group)
        os.setgroups(own_groups)
