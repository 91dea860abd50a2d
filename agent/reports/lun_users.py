"""The users of a LUN on each node, from the inspection that also precedes a retirement. Only a complete answer can mean "no users"."""

from agent.cluster.view.queries.remote_usage import complete_answers
from agent.cluster.view.queries.retired_luns import has_map
from agent.node import Node
from agent.responses.luns import LunUsersJson, NodeUsersJson
from apply.cells.tasks import LISTED_IN, MAX_TEXTS, Answers, DiskUsers, LunInspection
from apply.options.wwid import is_namespace_wwid

_NVME = "NVMe namespaces cannot be inspected"


async def lun_users_json(node: Node, wwid: str, *, is_native: bool) -> LunUsersJson:
    """Ask all nodes about a LUN, or about a native NVMe namespace or subsystem. Raises PathmeshError."""
    view = node.view
    is_nvme = is_native or is_namespace_wwid(wwid)
    answers: Answers
    if is_nvme and not any(has_map(view, name, wwid) for name in view.node_names()):
        answers = dict.fromkeys(view.node_names(), _NVME)
    else:
        answers = complete_answers(view, wwid, await node.host.tasks.inspect_users(wwid))
    nodes = {name: node_users_json(answers[name], is_nvme=is_nvme) for name in sorted(answers)}
    return {"wwid": wwid, "alias": view.config.command_aliases.get(wwid), "nodes": nodes}


def node_users_json(answer: LunInspection | str, *, is_nvme: bool = False) -> NodeUsersJson:
    """Return one node's users, given its inspection or the reason why it has sent none."""
    if isinstance(answer, str):
        return {"state": "unknown", "users": [], "references": [], "unknown": [answer]}
    unknown = _gaps(answer)
    if is_nvme:  # the inspection finds only maps and SCSI disks, so it would miss a native device
        unknown.append(_NVME)
    state = "unknown" if unknown else "no-users"
    references = [*answer.boot, *(f"{LISTED_IN}{entry}" for entry in answer.located_entries)]
    return {"state": "in-use" if answer.users else state, "users": list(answer.users), "references": references, "unknown": unknown}


def _gaps(answer: LunInspection) -> list[str]:
    """Return the reasons why a node may have further users."""
    of_disk = answer.disk_users or DiskUsers()
    gaps = list(dict.fromkeys((*answer.unknown, *of_disk.unknown)))
    if not gaps and not (answer.complete and of_disk.known):
        gaps.append("its answer is incomplete")
    if len(answer.users) >= MAX_TEXTS:
        gaps.append(f"a node lists at most {MAX_TEXTS} users")
    return gaps
