"""Helpers to access a node as another local user. They require root."""

import contextlib
import grp
import os
from collections.abc import Iterator

from scripts.cluster.nodes import Node
from scripts.drills.harness import DrillHarness

NOBODY_ID = 65534


def node_with_groups(rig: DrillHarness) -> tuple[Node, int, int]:
    """Start a node whose socket other users can reach. Return it with its reader and admin group ids, which are any two local groups."""
    readers, writers, *_ = (group for group in grp.getgrall() if group.gr_gid not in (0, NOBODY_ID))
    [node] = rig.prepare(1, web=True)
    node.settings = {"api": {"group": readers.gr_name, "admin_group": writers.gr_name}}
    node.prepare()
    for directory in (rig.directory.parent, rig.directory, node.directory, node.socket.parent):
        directory.chmod(0o711)
    rig.create_cluster()
    return node, readers.gr_gid, writers.gr_gid


@contextlib.contextmanager
def as_nobody(*groups: int) -> Iterator[None]:
    """Temporarily run as the user `nobody` with these groups. Connections opened in the block keep that user's credentials."""
    own_group, own_groups = os.getegid(), os.getgroups()
    os.setgroups(groups)
    os.setegid(NOBODY_ID)
    os.seteuid(NOBODY_ID)
    try:
        yield
    finally:
        os.seteuid(0)
        os.setegid(own_group)
        os.setgroups(own_groups)
