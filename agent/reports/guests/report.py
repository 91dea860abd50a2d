"""The documents of `pathmesh guest ls` and `pathmesh guest show`."""

import asyncio
from collections.abc import Iterator, Set
from functools import cached_property

from agent.cluster.diagnosis.cluster import Evidence, diagnose_cluster
from agent.cluster.diagnosis.grouped.listing import problem_list, problems_in
from agent.cluster.diagnosis.outages import with_cause_findings
from agent.cluster.diagnosis.reasons.documents import reasons_by_path
from agent.cluster.diagnosis.scope import concerns_guest, scope_to_disks, scope_to_nodes, without_other_guests
from agent.cluster.problems.documents import list_including
from agent.cluster.san.parts import host_port_id
from agent.cluster.san.ports import path_ends
from agent.cluster.view.queries.guests import RunningGuest, has_libvirt_guest, is_called, running_guests
from agent.cluster.view.reported_cells import ReportedCells
from agent.cluster.view.san.reasons import current_reasons
from agent.cluster.view.single_flight import let_requests_pass
from agent.node import Node
from agent.reports.guests.hosts import guest_hosts
from agent.reports.guests.migration import SCOPE, MigrationCheck, map_state, relevant_luns
from agent.reports.headlines import headline_problem
from agent.responses.guests import GuestDetailsJson, GuestDiskJson, GuestGapJson, GuestListJson, GuestPathJson, GuestSummaryJson
from agent.responses.headlines import HeadlineProblemJson
from apply.cells.audit.current_mounts import CurrentMountFacts
from apply.cells.audit.facts import read_facts
from apply.cells.direct_disks import DirectDisk
from apply.cells.guests import GuestType
from apply.cells.multipath_map import MapDetail
from apply.cells.storage import VolumeGroupDetail
from apply.syntax.storage_cfg import NVMEOF
from store.codes.audit.usable import IO_FAILING
from store.codes.entry import Severity
from store.codes.finding import Finding
from store.codes.guests import GUEST_PAUSED
from store.codes.maps import DIRECT_PATH_DOWN
from store.codes.table import RISKS_DATA
from store.errors import UsageError, abbreviate_list, quote_for_message
from store.health.cells import AUDIT_FACTS, STORAGE
from store.health.matrix import SEVERITY, CellState
from store.shell import shell_command


class GuestReport:
    """The guests at one moment. Await `ClusterView.prepare_diagnosis` first."""

    def __init__(self, node: Node, called: str | None = None) -> None:
        """Read all guests, or only those with the ID or name in `called`."""
        self._node = node
        view = self._view = node.view
        self._evidence = node.problems.snapshot()
        self._san = view.san()
        self._members = [name for name, member in self._san.nodes.items() if not member.left]
        fresh = view.fresh_nodes()
        running = running_guests(view, fresh, None if called is None else lambda guest: is_called(guest, called))
        self._guests = [guest for guest in running if guest.node in self._members]
        self._hosts = guest_hosts(view, None if called is None else {wwid for guest in self._guests for wwid in guest.luns})
        # The cluster's diagnosis omits a node in maintenance, but its guests still have the problems.
        in_maintenance = {guest.node for guest in self._guests if self._san.nodes[guest.node].maintenance}
        self._evidence_including = {name: node.problems.snapshot(including=name) for name in in_maintenance}
        self._without_guest_states = {name for name in fresh if not _reports_guest_states(view, name) and has_libvirt_guest(view, name)}
        self._checked_luns = None if called is None else relevant_luns(self._guests, self._hosts)

    @cached_property
    def _migration(self) -> MigrationCheck:
        return MigrationCheck(self._evidence, self._san, self._hosts, self._checked_luns)

    async def listing(self) -> GuestListJson:
        """Return all guests."""
        await let_requests_pass()  # between the reading of the guests and the check of all LUNs
        guests = []
        for guest in self._guests:
            guests.append(self._summary(guest))
            await asyncio.sleep(0)
        return {"guests": guests, "gaps": [gap for node in self._members for gap in self._gaps(node)]}

    def details(self, text: str, node: str | None) -> GuestDetailsJson:
        """Return the guest with this ID or name. Raises UsageError unless exactly one guest matches."""
        guest = self._resolve(text, node)
        disks = [self._disk(guest, wwid) for wwid in sorted(guest.maps, key=self._evidence.name_of)]
        disks += [self._disk(guest, disk.wwid or disk.dev, disk) for disk in guest.direct]
        part = self._part_of(guest, self._evidence_of(guest))
        return {
            **self._summary(guest),
            "disks": disks,
            "volumes": self._volumes(guest, {group for disk in disks for group in disk["volume_groups"]}),
            "problems": self._problems(guest, part),
            "findings": [finding.json() for finding in self._findings(guest, part)],
            "targets": list(self._migration.targets(guest)),
            "gaps": list(self._gaps(guest.node, guest.luns)),
            "scope": SCOPE,
        }

    def _resolve(self, text: str, node: str | None) -> RunningGuest:
        matches = [guest for guest in self._guests if node in (None, guest.node) and guest.is_called(text)]
        matches = [guest for guest in matches if str(guest.guest.id) == text] or matches  # a name may be a number too
        if len(matches) > 1:
            names = abbreviate_list([f"{guest.label} on {guest.node}" for guest in matches], 8)
            hint = f"Specify the ID, or the node as in `{shell_command('pathmesh', 'guest', 'show', text, '--node', 'NODE')}`"
            raise UsageError(f"{quote_for_message(text)} matches {names}", code="malformed", hint=hint)
        if not matches:
            message = f"no running guest {quote_for_message(text)} was found on a LUN" + (
                f" of node {quote_for_message(node)}" if node else ""
            )
            if incomplete := [name for name in self._members if any(self._gaps(name))]:
                message += f", but not all guests on {abbreviate_list(incomplete, 3)} are known"
            hint = f"Run `pathmesh guest ls`. For a stopped guest, run `{shell_command('pathmesh', 'incidents', '--guest', text)}`"
            raise UsageError(message, code="not-found", hint=hint)
        return matches[0]

    def _summary(self, guest: RunningGuest) -> GuestSummaryJson:
        host = self._hosts[guest.node]
        states = [self._state(guest, wwid) for wwid in guest.maps] + [self._direct_state(guest, disk) for disk in guest.direct]
        may_be_paused = guest.guest.type == GuestType.LIBVIRT and guest.node in self._without_guest_states
        if host.doubts or may_be_paused or not self._migration.are_healthy(host.unlisted - guest.luns, guest.node):
            states.append(CellState.UNKNOWN)
        return {
            **guest.json(),
            "state": max(states, key=SEVERITY.__getitem__),
            "lun_names": [self._evidence.name_of(wwid) for wwid in sorted(guest.luns)],
            "complete": not host.doubts and host.unlisted <= guest.luns,
            "healthy_on": self._migration.healthy_on(guest),
        }

    def _gaps(self, node: str, known_luns: Set[str] = frozenset()) -> Iterator[GuestGapJson]:
        host = self._hosts[node]
        for doubt in host.doubts:
            yield {"node": node, "message": doubt}
        if node in self._without_guest_states:
            yield {"node": node, "message": f"{node} does not report whether its libvirt guests are paused, or also run elsewhere"}
        if names := sorted(map(self._evidence.name_of, host.unlisted - known_luns)):
            yield {"node": node, "message": f"{node} cannot list all guests on {abbreviate_list(names, 3)}"}

    def _evidence_of(self, guest: RunningGuest) -> Evidence:
        return self._evidence_including.get(guest.node, self._evidence)

    def _state(self, guest: RunningGuest, wwid: str) -> CellState:
        row = self._evidence_of(guest).luns.by_wwid.get(wwid)
        if row is None or guest.node not in row.nodes:
            return CellState.UNKNOWN
        state = map_state(row.nodes[guest.node])
        # The state of a map follows from its paths, which can all be up while the LUN is unusable.
        relevant = (item for item in row.findings if guest.node in item.nodes or item.code in RISKS_DATA)
        errors = {item.code for item in relevant if item.severity is Severity.ERROR and concerns_guest(item, guest.guest.name or "")}
        if IO_FAILING in errors or GUEST_PAUSED in errors:
            return CellState.FAILED
        return CellState.DEGRADED if errors and state is CellState.HEALTHY else state

    def _volumes(self, guest: RunningGuest, groups: Set[str]) -> list[str]:
        """Return the active volumes of these groups that are named after the guest. Nodes report them only for LVM storages."""
        volumes: set[str] = set()
        for cell in self._view.cells_of(guest.node, STORAGE).values():
            group = cell.read(VolumeGroupDetail)
            if group.vg in groups:
                volumes.update(f"{group.vg}/{name}" for name in group.names if name.startswith(f"vm-{guest.guest.id}-"))
        return sorted(volumes)

    def _direct_state(self, guest: RunningGuest, disk: DirectDisk) -> CellState:
        """Return `failed` or `unknown`. No path checker tests a device that has no map."""
        for error in self._evidence.san_errors:
            if error.template.code == DIRECT_PATH_DOWN and error.node == guest.node and disk in error.disks:
                return CellState.FAILED
        return CellState.UNKNOWN

    def _disk(self, guest: RunningGuest, wwid: str, direct: DirectDisk | None = None) -> GuestDiskJson:
        state = self._direct_state(guest, direct) if direct else self._state(guest, wwid)
        paths: list[GuestPathJson] = []
        usable = expected = None
        if direct:
            paths = [self._path(guest.node, direct.path, state)]
        elif state is not CellState.UNKNOWN and (cell := self._evidence_of(guest).luns.by_wwid[wwid].nodes[guest.node].cell) is not None:
            detail = cell.read(MapDetail)
            paths = self._map_paths(guest.node, wwid, detail)
            usable, expected = detail.paths["usable"], detail.paths["expected"]
        return {
            "wwid": wwid,
            "name": self._evidence.name_of(wwid),
            "state": state,
            "device": direct.dev if direct else None,
            "volume_groups": sorted(self._hosts[guest.node].groups_by_lun.get(wwid, ())),
            "storages": list(self._evidence.storages_on(wwid, guest.node)),
            "usable_paths": usable,
            "expected_paths": expected,
            "paths": paths,
        }

    def _map_paths(self, node: str, wwid: str, detail: MapDetail) -> list[GuestPathJson]:
        paths = [self._path(node, path.id, path.cls) for path in detail.path_list]
        paths += [self._path(node, identity, "lost") for identity in detail.missing_paths]
        resource = self._san.nodes[node].subsystems.get(wwid, wwid)
        reasons = reasons_by_path(current_reasons(self._view, self._view.fresh_nodes()), node, resource, detail)
        impaired = {"slow": detail.slow_paths, "erring": detail.erring_paths, "flapping": detail.flapping_paths}
        impaired["blocked"] = detail.blocked_paths
        for path in paths:
            path["impairments"] = [name for name, identities in impaired.items() if path["id"] in (identities or ())]
            if known := reasons.get(path["id"]):
                path["reason"], path["candidates"] = known["reason"], known["candidates"]
        return paths

    def _path(self, node: str, identity: str, state: str) -> GuestPathJson:
        host_port, array_port = path_ends(identity)
        return {
            "id": identity,
            "name": self._evidence.label_paths(identity),
            "state": state,
            "host_port": host_port_id(node, host_port) or None,
            "array_port": array_port or None,
        }

    def _part_of(self, guest: RunningGuest, evidence: Evidence) -> Evidence:
        """Return the evidence for the guest's LUNs and storages on its node."""
        types = self._view.proxmox.storages  # an `nvmeof` storage repeats the problems of the other namespaces too
        storages = [name for name in evidence.storages_on.of_luns(guest.luns, guest.node) if types.get(name) != NVMEOF]
        part = scope_to_nodes(scope_to_disks(evidence, guest.luns, sorted(storages)), [guest.node])
        return without_other_guests(part, guest.guest.name or "")

    def _problems(self, guest: RunningGuest, part: Evidence) -> list[HeadlineProblemJson]:
        if guest.node in self._evidence_including:  # only the problems of the status have an ID
            part = self._part_of(guest, self._evidence)
        return [headline_problem(self._node, self._evidence, problem) for problem in problems_in(part)]

    def _findings(self, guest: RunningGuest, part: Evidence) -> list[Finding]:
        """Return the findings of the guest's LUNs and storages on its node, with their causes."""
        nodes = {guest.node}
        findings = diagnose_cluster(part).findings
        cause_ids = {finding.cause for finding in findings}
        cause_ids.update(cause.id for cause in part.outages.affecting(guest.luns, nodes))  # no cause explains an error
        causes = [cause.within(nodes, guest.luns) for cause in part.outages.all_causes if cause.id in cause_ids]
        # The list of the status has no step for the paths of a node in maintenance.
        listing = list_including(self._evidence_of(guest), guest.node) if guest.node in self._evidence_including else problem_list(part)
        return listing.with_reasons(with_cause_findings(findings, causes))


def _reports_guest_states(cells: ReportedCells, node: str) -> bool:
    """Return whether a node has the current states of all its libvirt guests."""
    facts, error = read_facts(cells.cell(node, AUDIT_FACTS, CurrentMountFacts.SUBJECT), CurrentMountFacts)
    return facts is not None and facts.has_all_guests and not error
