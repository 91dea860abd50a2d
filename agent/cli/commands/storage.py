"""The `pathmesh storage` commands, which manage volume groups, iSCSI targets and other storages.

The storages determine which nodes are expected to see a LUN.
"""

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

import click

from agent.cli.base import CliUsageError, CommandGroup
from agent.cli.client import EDITS_ROUTE, STORAGES_ROUTE, percent_encode, section_path
from agent.cli.commands.trials import finish_change, trial_options
from agent.cli.selection import lun_option, node_option, select
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import (
    LUN_SEVERITY,
    MISSING,
    ColouredCell,
    FormattedValue,
    TableCell,
    format_counts,
    format_size,
    format_value,
    state_cell,
)
from agent.cli.writes import (
    WriteOptions,
    canonical_option_name,
    digest_for,
    hint_if_exists,
    parse_assignments,
    write_options,
)
from store.errors import UsageError, abbreviate_list

if TYPE_CHECKING:
    from agent.responses.config import StorageConfigsJson
    from agent.responses.storages import (
        ActivatedGroupJson,
        ActivatedMapsJson,
        AllowedPortalsJson,
        CreatedGroupJson,
        LogicalVolumesJson,
        StorageJson,
        StoragesJson,
        StorageStatusJson,
        VolumesJson,
    )

ACTION_TIMEOUT_SECONDS = 300.0
_MAX_LISTED = 8


@click.group(cls=CommandGroup)
def storage() -> None:
    """Manage volume groups, iSCSI targets and other storages.

    The storages determine which nodes are expected to see a LUN.
    """


@storage.command("ls")
@node_option("Show only the storages that are configured for node N.")
@lun_option("Show only the storages that use this LUN.")
@click.pass_obj
def list_storages(console: Console, node: str | None, lun: str | None) -> None:
    """List the storages.

    The list contains the configured storages and the Proxmox VE storages that use LUNs.
    """
    body: StorageConfigsJson = console.get(STORAGES_ROUTE)
    reported: StoragesJson = console.get("/v1/storages")
    selection = select(console, node, lun)
    storages = reported["storages"]
    if selection.is_active:
        storages = [entry for entry in storages if selection.includes(entry["nodes"], (used["wwid"] for used in entry["luns"]))]
        selected_ids = {entry["id"] for entry in storages}
        body["storages"] = [section for section in body["storages"] if section["id"] in selected_ids]
    proxmox = [entry for entry in storages if entry["owner"] == "proxmox"]
    if console.output == "json":
        console.json({**body, "proxmox": proxmox})
        return
    rows: list[list[TableCell]] = []
    for section in body["storages"]:
        options = dict(section["options"])
        nodes, base = options.pop("nodes", "all"), options.pop("base", MISSING)
        options.pop("type", None)
        rows.append([section["id"], section["type"], nodes, base, " ".join(f"{k}={v}" for k, v in sorted(options.items()))])
    for entry in proxmox:
        luns = format_value([used["wwid"] for used in entry["luns"]])
        owner = FormattedValue(f"managed by Proxmox VE, on {luns}", "owner=proxmox" + (f" wwids={luns}" if entry["luns"] else ""))
        rows.append([entry["id"], entry["type"], format_value(entry["nodes"]), MISSING, owner])
    empty = "no storage matches the filter" if selection.is_active else "no storage is configured"
    console.table(("STORAGE", "TYPE", "NODES", "BASE", "OPTIONS"), rows, empty=empty)


@storage.command("add")
@click.argument("type")
@click.argument("storage_id", metavar="ID")
@click.argument("options", nargs=-1, metavar="[OPTION=VALUE]...")
@write_options
@trial_options
@click.pass_obj
def add(console: Console, type: str, storage_id: str, options: tuple[str, ...], write: WriteOptions) -> None:
    """Add a storage to the configuration.

    TYPE is fc, iscsi, lvm, multipath, nvme or nvmeof. ID is the name of the new storage.

    \b
    Examples:
      pathmesh storage add multipath san
      pathmesh storage add lvm san-lvm vgname=vmdata base=san:3624a9370e92ace0b12e941bf000cb4d5 nodes=n1,n2
      pathmesh storage add iscsi tgt target=iqn.2001-05.com.example:a portals=10.0.1.10,10.0.2.10 multipath=1 login=yes
      pathmesh storage add nvmeof fabric subsysnqn=nqn.2014-08.com.example:a portals=10.0.1.10,10.0.2.10 connect=yes
    """
    client, values = console.client(), parse_assignments(options)
    with hint_if_exists("pathmesh storage set"):
        answer = write.send(client, "POST", STORAGES_ROUTE, digest_for(client, write), id=storage_id, type=type, options=values)
    finish_change(console, answer)


@storage.command("set")
@click.argument("storage_id", metavar="ID")
@click.argument("options", nargs=-1, metavar="[OPTION=VALUE]...")
@click.option("--delete", "unwanted", multiple=True, metavar="OPTION", help="Remove this option. Can be repeated.")
@write_options
@trial_options
@click.pass_obj
def set_options(console: Console, storage_id: str, options: tuple[str, ...], unwanted: tuple[str, ...], write: WriteOptions) -> None:
    """Set or remove options of a storage.

    Options that you do not specify are kept.

    \b
    Example:
      pathmesh storage set san-lvm nodes=n1,n2,n3 --delete disable
    """
    if not options and not unwanted:
        raise CliUsageError("nothing to do: specify OPTION=VALUE or --delete OPTION")
    client = console.client()
    path = section_path(STORAGES_ROUTE, storage_id)
    to_set = parse_assignments(options, ("storage", "set", storage_id, "--delete"))
    to_delete = [canonical_option_name(name) for name in unwanted]
    finish_change(console, write.send(client, "PATCH", path, digest_for(client, write, path), set=to_set, delete=to_delete))


@storage.command("rm")
@click.argument("storage_ids", nargs=-1, required=True, metavar="ID...")
@write_options
@trial_options
@click.pass_obj
def remove(console: Console, storage_ids: tuple[str, ...], write: WriteOptions) -> None:
    """Remove storages from the configuration.

    All storages are removed in one change. If one cannot be removed, none is removed. No data is deleted from disk.
    """
    client = console.client()
    changes = [{"key": f"storage/{name}", "remove": True} for name in dict.fromkeys(storage_ids)]
    finish_change(console, write.send(client, "POST", EDITS_ROUTE, digest_for(client, write), changes=changes))


@storage.command("allow")
@click.argument("portals", nargs=-1, required=True, metavar="PORTAL...")
@click.option("--revoke", is_flag=True, help="Disallow the portals, regardless of who added them. Existing sessions stay open.")
@click.option("--reason", default="", metavar="TEXT", help="Record this reason in the history.")
@click.option("--dry-run", is_flag=True, help="Run all checks without changing anything.")
@click.pass_obj
def allow(console: Console, portals: tuple[str, ...], revoke: bool, reason: str, dry_run: bool) -> None:
    """Allow nodes to log in to iSCSI or NVMe/TCP portals.

    Portals that were added on an editor node need this approval. Run the command on an admin node. An NVMe/TCP portal is allowed for
    one subsystem, so write NQN@PORTAL.

    Warning: Any target at an allowed portal can present disks to the hosts. Allow only your own arrays.

    \b
    Examples:
      pathmesh storage allow 10.0.1.10 10.0.2.10:3260
      pathmesh storage allow nqn.2014-08.com.example:a@10.0.1.10
    """
    body = {"portals": [portal for word in portals for portal in word.split(",")], "revoke": revoke, "reason": reason}
    answer: AllowedPortalsJson = (
        console.client().request("POST", "/v1/portals/allow", query={"dry_run": "true" if dry_run else None}, body=body).json()
    )
    if console.output == "json":
        console.json(answer)
        return
    if not dry_run and answer["edit"] is None:
        console.info("nothing to change")
    else:
        outcome = f"{'revoked' if revoke else 'allowed'}: {format_value(answer['portals'])}"
        console.info(f"dry run: would be {outcome}" if dry_run else outcome)
    for warning in answer.get("warnings", ()):
        console.problem(warning)


@storage.command("status")
@click.argument("storage_id", metavar="[ID]", required=False)
@click.pass_obj
def status(console: Console, storage_id: str | None) -> None:
    """Show the state of the storages.

    If you specify ID, the command shows the state of that storage on each of its nodes. You can omit the prefix `proxmox:`.
    """
    body: StoragesJson = console.get("/v1/storages")
    entries = [entry for entry in body["storages"] if storage_id in (None, entry["id"])]
    entries = entries or [entry for entry in body["storages"] if entry["id"] == f"proxmox:{storage_id}"]
    if storage_id is not None and not entries:
        raise UsageError(f"no storage named {storage_id!r}", code="not-found", hint="Run `pathmesh storage ls` to list the storages")
    if console.output == "json":
        console.json(body if storage_id is None else entries[0])
        return
    if storage_id is None:
        rows = [_summary_row(entry) for entry in entries]
        console.table(("STORAGE", "TYPE", "STATE", "NODES", "BASE", "LUNS"), rows, empty="no storage is configured")
    else:
        nodes = entries[0]["status"]
        rows = [_node_row(name, nodes[name], "live controller" if entries[0]["type"] == "nvmeof" else "session") for name in sorted(nodes)]
        header = (
            "NODE",
            "STATE",
            "SIZE",
            "FREE",
            "ACTIVE",
            FormattedValue("PROBLEMS", "why"),
            *(["VOLUMES"] if console.output == "tsv" else []),
        )
        console.table(header, [row[: len(header)] for row in rows], empty=f"{storage_id} is not used on any node")
        for name, node_status in sorted(nodes.items()):
            if "vg" in node_status and (active := node_status["vg"]["active_names"]):
                console.info(f"active on {name}: {format_value(active)}")
        for line in _wait_lines(nodes):
            console.info(line)
    for entry in entries:
        for problem in entry["problems"]:
            console.problem(problem)
        for finding in entry["findings"] if storage_id is not None else ():
            console.problem({**finding, "message": f"{format_value(finding['nodes'])}: {finding['message']}"})


def _wait_lines(nodes: Mapping[str, "StorageStatusJson"]) -> list[str]:
    """Return how long I/O waits without a path to an NVMe subsystem, with the nodes that have each time."""
    nodes_by_wait: dict[int, list[str]] = {}
    for name, node_status in sorted(nodes.items()):
        if "sessions" in node_status and "wait_seconds" in node_status["sessions"] and node_status["state"] != "unknown":
            nodes_by_wait.setdefault(node_status["sessions"]["wait_seconds"], []).append(name)
    return [
        f"without a path, I/O waits {'forever' if seconds < 0 else f'{seconds} s'} on {abbreviate_list(names, _MAX_LISTED)}"
        for seconds, names in nodes_by_wait.items()
    ]


def _summary_row(entry: "StorageJson") -> list[TableCell]:
    states = [lun["state"] for lun in entry["luns"]]
    state = format_value(entry["state"])
    return [
        entry["id"],
        entry["type"],
        state_cell(state) if entry["enabled"] else ColouredCell("disabled", "dim"),
        "all" if entry["nodes"] is None else format_value(entry["nodes"]),
        format_value(entry["base"]),
        format_counts({state: states.count(state) for state in states}, LUN_SEVERITY),
    ]


def _node_row(name: str, node_status: "StorageStatusJson", connection: str) -> list[TableCell]:
    group, reasons = node_status.get("vg"), node_status["reasons"]
    portals = node_status["sessions"]["missing"] if "sessions" in node_status else ()
    explanation = FormattedValue(
        format_value(reasons + [f"no {connection} at {p}" for p in portals]), ",".join(reasons + [f"no-session={p}" for p in portals])
    )
    state = node_status["state"]
    if group is None or not group["size_bytes"]:
        return [name, state_cell(state), MISSING, MISSING, MISSING, explanation, MISSING]
    free, active, count = group["free_bytes"], group["active_volumes"], group["volumes"]
    sizes = format_size(group["size_bytes"]), FormattedValue("0 B", 0) if free == 0 else format_size(free)
    return [name, state_cell(state), *sizes, FormattedValue(f"{active} of {count}", active), explanation, format_value(count)]


@storage.command("volumes")
@click.argument("storage_id", metavar="ID")
@click.option("--node", "node", metavar="NODE", help="Show the volumes on NODE instead of this node.")
@click.pass_obj
def volumes(console: Console, storage_id: str, node: str | None) -> None:
    """List a storage's LUNs and what uses them.

    These are the LUNs that the storage offers as volumes. Each is a raw device at /dev/disk/by-id/dm-uuid-mpath-WWID, and needs no
    activation. USED BY shows up to eight users:

    \b
    pv:NAME       the volume group NAME, whether active or not
    copy:NAME     a copy of that group from another LUN, such as a snapshot
    twin:NAME     a group that another LUN has too; either may be current
    mount:WHERE   a file system, possibly in a container (another namespace)
    dm:NAME       another device-mapper device
    export:NAME   an export by LIO or the NVMe target
    open:PROGRAM  a process or a virtual machine
    zfs:POOL, loop:DEVICE, swap, journal (of a file system)
    """
    body: VolumesJson = console.client().get(f"/v1/storages/{percent_encode(storage_id)}/volumes", {"node": node})
    if console.output == "json":
        console.json(body)
        return
    rows: list[list[TableCell]] = [
        [
            entry["volid"],
            format_value(entry["alias"]),
            format_size(entry["size_bytes"]),
            state_cell(entry["state"]),
            format_value(entry["used_by"]),
            format_value(
                [f"{name} {use}" for name, other in sorted(entry["nodes"].items()) if name != body["node"] for use in other["used_by"]]
            ),
        ]
        for entry in body["volumes"]
    ]
    header = ("VOLUME", "ALIAS", "SIZE", "STATE", "USED BY", "ELSEWHERE")
    console.table(header, rows, empty=f"{body['node']} has no volume of {storage_id}", optional=("SIZE",))


@storage.command("activate")
@click.argument("storage_id", metavar="ID")
@click.argument("volumes", nargs=-1, metavar="[VOLUME]...")
@click.option("--all", "everything", is_flag=True, help="Activate all logical volumes, even if other nodes share the volume group.")
@click.option(
    "--allow-active-elsewhere",
    is_flag=True,
    help="Activate volumes that another node has active, for a live migration, a cluster file system, or a failover after fencing.",
)
@click.option("--dry-run", is_flag=True, help="Run all checks without activating anything.")
@click.pass_obj
def activate(
    console: Console, storage_id: str, volumes: tuple[str, ...], everything: bool, allow_active_elsewhere: bool, dry_run: bool
) -> None:
    """Make a storage ready for use on this node.

    For an lvm storage, the command activates logical volumes. Specify the volumes that this node needs now. Without VOLUME, all volumes are
    activated, which requires --all if other nodes share the storage. The command refuses a volume that is active on another node, or was
    at that node's last report.

    For a storage whose volumes are LUNs, the command verifies that the device of each volume exists and is the LUN's map. In this case,
    VOLUME is a WWID or an alias.

    \b
    Examples:
      pathmesh storage activate san
      pathmesh storage activate san-lvm vm-100-disk-0 vm-100-disk-1
    """
    request = {"volumes": volumes, "all": everything}
    if allow_active_elsewhere:
        request["allow_active_elsewhere"] = True
    body: ActivatedMapsJson | ActivatedGroupJson = _run_action(console, storage_id, "activate", request, dry_run=dry_run)
    if console.output == "json":
        console.json(body)
        return
    if "vg" in body:
        for other in body["elsewhere"]:
            when = "" if other["heard"] else " at its last report"
            console.info(f"active on {other['node']}{when}: {abbreviate_list(other['volumes'], _MAX_LISTED)}")
        console.info(f"{_volumes_phrase(body)} {'ready to be activated' if dry_run else 'active'} on {body['node']}")
        return
    console.table(("VOLUME", "DEVICE"), [[v["volid"], v["path"]] for v in body["volumes"]], empty=f"{storage_id} has no volumes")


@storage.command("deactivate")
@click.argument("storage_id", metavar="ID")
@click.argument("volumes", nargs=-1, metavar="[VOLUME]...")
@click.pass_obj
def deactivate(console: Console, storage_id: str, volumes: tuple[str, ...]) -> None:
    """Deactivate logical volumes on this node.

    ID must be an lvm storage. Without VOLUME, all of its logical volumes are deactivated. Volumes that are open stay active.
    """
    body: LogicalVolumesJson = _run_action(console, storage_id, "deactivate", {"volumes": volumes})
    if console.output == "json":
        console.json(body)
    else:
        console.info(f"{_volumes_phrase(body)} not active on {body['node']}")


def _volumes_phrase(body: "LogicalVolumesJson") -> str:
    """Return the subject and verb of a sentence about the logical volumes in a response."""
    group, volumes = body["vg"], body["volumes"]
    if not volumes:
        return f"the volume group {group} is"
    return f"{group}/{volumes[0]} is" if len(volumes) == 1 else f"{len(volumes)} volumes of {group} are"


@storage.command("create-vg")
@click.argument("storage_id", metavar="ID")
@click.option("--dry-run", is_flag=True, help="Run all checks without creating the volume group.")
@click.option(
    "--ignore-node",
    "ignored",
    multiple=True,
    metavar="NODE",
    help="Proceed although it is unknown whether NODE uses the LUN. First verify that it does not. Can be repeated.",
)
@click.option("--overwrite-unknown-data", is_flag=True, help="Proceed although the LUN contains data without a known signature.")
@click.option("--reason", default="", metavar="TEXT", help="Record this reason in the agent's log.")
@click.pass_obj
def create_vg(
    console: Console, storage_id: str, dry_run: bool, ignored: tuple[str, ...], overwrite_unknown_data: bool, reason: str
) -> None:
    """Create the volume group of an lvm storage.

    The volume group is created on the map of the LUN in the storage's `base` option. Run the command on one node only. The other nodes then
    see the volume group.

    The command is rejected unless the LUN is blank or an unused physical volume, and every working path leads to it. It is also rejected if
    any node uses the LUN, has a stopped guest that names it, or does not answer. A LUN that was cleared with wipefs is not blank.

    \b
    Examples:
      pathmesh storage create-vg san-lvm --dry-run
      pathmesh storage create-vg san-lvm --ignore-node n3 --reason "n3 is switched off"
    """
    body = {"ignore_nodes": ignored, "reason": reason, "overwrite_unknown_data": overwrite_unknown_data}
    answer: CreatedGroupJson = _run_action(console, storage_id, "create-vg", body, dry_run=dry_run)
    if console.output == "json":
        console.json(answer)
    else:
        outcome = "can be created" if dry_run else "was created"
        console.info(f"the volume group {answer['vg']} {outcome} on {answer['path']}")
        for warning in answer["warnings"]:
            console.problem(warning)


@storage.command("install-nvme-unit")
@click.option("--dry-run", is_flag=True, help="Run all checks and print the unit without installing it.")
@click.pass_obj
def install_unit(console: Console, dry_run: bool) -> None:
    """Install the unit that connects NVMe/TCP at boot.

    Run the command as root on each host of an nvmeof storage with connect=yes. It needs no agent, and you can repeat it.

    It writes, enables and starts pathmesh-nvme.service. That unit connects the controllers that the agent has listed in
    /etc/multipath/pathmesh-nvme, and keeps the shutdown from hanging. Stopping it disconnects nothing. It stays if you uninstall Pathmesh.
    """
    from agent.cli.setup.nvme_unit import install_nvme_unit
    from apply.volumes.boot.nvme_unit import NVME_UNIT, NVME_UNIT_FILE, nvme_unit_text

    steps = install_nvme_unit(dry_run=dry_run)
    console.has_made_change = bool(steps) and not dry_run
    if console.output == "json":
        console.json({"unit": NVME_UNIT, "file": NVME_UNIT_FILE, "steps": steps, "dry_run": dry_run})
    elif not steps:
        console.info("nothing to change")
    elif dry_run:
        console.text(nvme_unit_text())
        console.info(f"dry run: would {', '.join(steps)} {NVME_UNIT}")
    else:
        console.info(f"{NVME_UNIT} is installed, enabled and active")


def _run_action(console: Console, storage_id: str, verb: str, body: Mapping[str, object], *, dry_run: bool = False) -> Any:
    """Ask the agent to run a storage action, with a long timeout because LVM can be slow."""
    client, query = console.client(ACTION_TIMEOUT_SECONDS), {"dry_run": "true" if dry_run else None}
    return client.request("POST", f"/v1/storages/{percent_encode(storage_id)}/{verb}", query=query, body=body).json()
