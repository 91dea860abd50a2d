"""The checks that the nodes agree."""

from agent.features.audit.checks.core.objects import ATTACHMENTS, MAPPED_LUNS, MAPS
from agent.features.audit.checks.peers.agentless import nodes_without_agent
from agent.features.audit.checks.peers.groups import different_groups, ignored_alua, mixed_groups
from agent.features.audit.checks.peers.names import ambiguous_names
from agent.features.audit.checks.peers.presence import fewer_paths, missing_luns, paths_without_map
from agent.features.audit.checks.peers.settings import different_settings
from agent.features.audit.model.check import Check, Objects
from apply.cells.audit.peers import PeerFacts
from apply.cells.audit.proxmox import ProxmoxFacts
from store.codes.audit.peers import (
    ALUA_IGNORED,
    MAP_NAME_AMBIGUOUS,
    MAP_SETTINGS_DIFFER,
    MIXED_PATH_GROUP,
    NEEDED_LUN_MISSING,
    NODE_WITHOUT_AGENT,
    PATH_COUNTS_DIFFER,
    PATH_GROUPS_DIFFER,
    PATHS_WITHOUT_MAP,
)
from store.codes.entry import Effect

CHECKS: tuple[Check, ...] = (
    Check(
        NEEDED_LUN_MISSING,
        "Each node has the LUNs of its storages",
        "Guests and services that use the LUN cannot start on this node or move to it",
        missing_luns,
        objects=MAPPED_LUNS,
        failover=Effect.NONE,
        reboot=Effect.DOUBTS,
        needs=(PeerFacts,),  # only these facts list an unconfigured LUN that the node never had
        needs_maps=True,
        compares_nodes=True,
    ),
    Check(
        NODE_WITHOUT_AGENT,
        "Each node of Proxmox VE that can use a LUN has an agent",
        "The paths and guests of this node are not checked, and tasks do not run on it",
        nodes_without_agent,
        objects=Objects("node"),
        failover=Effect.DOUBTS,
        reboot=Effect.DOUBTS,
        needs=(ProxmoxFacts,),
        needs_maps=True,
        compares_nodes=True,
    ),
    Check(
        PATHS_WITHOUT_MAP,
        "A shared LUN has a map on each node that sees it",
        "This node can use the LUN only through a single path, without failover",
        paths_without_map,
        objects=MAPPED_LUNS,
        failover=Effect.REFUTES,
        reboot=Effect.NONE,
        needs_maps=True,
    ),
    Check(
        PATH_COUNTS_DIFFER,
        "The nodes have the same number of paths to a shared LUN",
        "This node may lose the LUN in a failure that the other nodes survive",
        fewer_paths,
        objects=ATTACHMENTS,
        failover=Effect.DOUBTS,
        reboot=Effect.NONE,
        needs_maps=True,
        compares_nodes=True,
    ),
    Check(
        ALUA_IGNORED,
        "The maps follow the array's ALUA priorities",
        "I/O can go to a controller that does not own the LUN, which is slower and can make the LUN move between controllers",
        ignored_alua,
        objects=MAPS,
        failover=Effect.DOUBTS,
        reboot=Effect.NONE,
        needs=(PeerFacts,),
        needs_maps=True,
    ),
    Check(
        MIXED_PATH_GROUP,
        "Optimized paths have their own path group",
        "Part of the I/O goes to a controller that does not own the LUN",
        mixed_groups,
        objects=MAPS,
        failover=Effect.DOUBTS,
        reboot=Effect.NONE,
        needs_maps=True,
    ),
    Check(
        PATH_GROUPS_DIFFER,
        "The nodes group the paths of a shared LUN in the same way",
        "Throughput and failover depend on the node that uses the LUN",
        different_groups,
        objects=MAPS,
        failover=Effect.NONE,
        reboot=Effect.NONE,
        needs_maps=True,
        compares_nodes=True,
    ),
    Check(
        MAP_SETTINGS_DIFFER,
        "The nodes have the same settings in effect for a shared LUN",
        "The nodes react differently to the same load or failure",
        different_settings,
        objects=MAPS,
        failover=Effect.DOUBTS,
        reboot=Effect.NONE,
        needs=(PeerFacts,),
        needs_maps=True,
        compares_nodes=True,
    ),
    Check(
        MAP_NAME_AMBIGUOUS,
        "The name of a map means the same LUN on each node",
        "A guest, a file or a command that moves to the other node uses the wrong disk",
        ambiguous_names,
        objects=MAPS,
        failover=Effect.NONE,
        reboot=Effect.DOUBTS,
        needs_maps=True,
        compares_nodes=True,
    ),
)
