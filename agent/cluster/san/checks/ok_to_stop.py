"""The answer to the question whether parts of the SAN can be stopped now.

A yes needs proof for every LUN on every node: enough paths that work now, have settled, and are known to avoid the parts. A no needs
proof too: a current report in which the parts carry the paths that a LUN needs. Everything else is unknown, so missing knowledge can
never lead to a yes.

`path_doubts.py` decides whether a remaining path counts, and `exposure.py` whether it avoids the parts. `not_checked.py` lists what a
yes takes on trust.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from enum import StrEnum
from typing import NamedTuple

from agent.cluster.san.caveats import WAIT, Caveat, Retry, caveat
from agent.cluster.san.checks.agentless import check_agentless
from agent.cluster.san.checks.dependence import Dependence, needs_label
from agent.cluster.san.checks.given_up import give_up_warnings
from agent.cluster.san.checks.not_checked import Unchecked, unchecked_facts, unchecked_iscsid, unproven_paths
from agent.cluster.san.checks.other_disks import may_carry_ip, pathless_links, unrelated_luns
from agent.cluster.san.checks.path_doubts import PathDoubts
from agent.cluster.san.checks.question import Question
from agent.cluster.san.checks.takeover import active_gateway, has_active_and_standby, stays_on_standby, stopped_ports
from agent.cluster.san.gaps import REMEDIES
from agent.cluster.san.graph import San
from agent.cluster.san.parts import Link
from agent.cluster.san.paths import DOWN_STATES, Group, InUse, LunAccess, PathState, SanNode, SanPath
from store.codes.hints import fill_place
from store.errors import abbreviate_list, amount, list_nodes
from store.limits import limit
from store.shell import shell_command

_MAX_LISTED = 3
_UNRELATED = caveat("local-disks", "{luns}, whose adapter cannot lead through these parts")
_NO_TAKEOVER = " (standby paths serve I/O only if the active gateway stops, with all its ports)"


class Answer(StrEnum):
    """Whether the parts can be stopped."""

    YES = "yes"
    NO = "no"
    UNKNOWN = "unknown"


class StopVerdict(NamedTuple):
    """The answer with its explanation. `lost` has the groups of LUNs that would lose their last path, by node."""

    answer: Answer
    message: str
    causes: tuple[Caveat, ...]
    warnings: tuple[str, ...]
    lost: Mapping[str, Sequence[Group]]
    left_out: tuple[str, ...]
    not_checked: tuple[Unchecked, ...]

    @property
    def reasons(self) -> tuple[str, ...]:
        """The causes of an answer other than yes, as texts."""
        return tuple(cause.text() for cause in self.causes)


class _LunCaveats:
    """Caveats with `{luns}` in their templates. Each is stated once, for all LUNs and nodes that it applies to."""

    def __init__(self, node_count: int) -> None:
        self._node_count = node_count
        self._subjects: dict[tuple[Caveat, bool], list[tuple[str, Group]]] = defaultdict(list)

    def add(self, item: Caveat, node: SanNode, group: Group, *, offers_ignore: bool = False) -> None:
        self._subjects[item, offers_ignore].append((node.name, group))

    def completed(self, name_of: Callable[[str], str]) -> Iterator[Caveat]:
        for (item, offers_ignore), subjects in self._subjects.items():
            luns = sorted(frozenset().union(*(group.luns for _, group in subjects)))
            nodes = sorted({node for node, _ in subjects})
            named = f"LUN {name_of(luns[0])}" if len(luns) == 1 else amount(len(luns), "LUN")
            named += f" ({', '.join(sorted(map(name_of, luns)))})" if 1 < len(luns) <= _MAX_LISTED else ""
            parameters = (("luns", f"{named} on {list_nodes(nodes, self._node_count, 6)}"), *item.parameters)
            options = tuple(word for lun in luns[:_MAX_LISTED] for word in ("--ignore-lun", lun))
            ignore = [Retry(options, "To leave out a LUN that you have checked yourself, ")] if offers_ignore else []
            yield item.then(*ignore)._replace(parameters=parameters, nodes=tuple(nodes))


def check_stop(san: San, question: Question, name_of: Callable[[str], str] = str) -> StopVerdict:
    """Answer the question. `name_of` returns the name of a LUN for messages."""
    return _Check(san, question).run(name_of)


class _Check:
    """One evaluation of a question."""

    def __init__(self, san: San, question: Question) -> None:
        self._san = san
        self._question = question
        self._paths = PathDoubts(san, question)
        self._objections, self._doubts, self._warnings, self._unrelated = (_LunCaveats(len(san.nodes)) for _ in range(4))
        self._lost: dict[str, list[Group]] = defaultdict(list)
        self._counted_links: set[Link] = set()
        self._exposed_links: set[Link] = set()
        self._assumes_fabrics = False

    def run(self, name_of: Callable[[str], str]) -> StopVerdict:
        question = self._question
        left_out = []
        agentless = check_agentless(self._san, question)
        general = [*question.general_doubts, *agentless.doubts]
        for node in self._san.nodes.values():
            if node.fresh:
                general += [*self._node_doubts(node), *self._pathless_doubts(node)]
                self._check_node(node)
            elif not question.leaves_out(node):
                why = "and may still run guests" if node.maintenance or node.left else "or its report is out of date"
                general.append(_unreachable(node, why))
            elif node.name not in question.ignored_nodes and (needed := self._last_needed(node)):
                names = abbreviate_list(sorted(map(name_of, needed)), _MAX_LISTED)
                general.append(_unreachable(node, "and may still need its paths to {luns}", luns=names))
            else:
                left_out.append(node)
        objections = list(self._objections.completed(name_of))
        doubts = [*dict.fromkeys(general), *self._doubts.completed(name_of)]
        if (level := max((doubt.level for doubt in doubts), default=0)) > question.level:
            step = f"Upgrade all nodes, and run `{shell_command('pathmesh', 'cluster', 'level', '--raise', level)}`"
            doubts.append(caveat("feature-level", "these commands require feature level {level}", step, level=level))
        subject = " and ".join(part.title for part in question.parts)
        if objections:
            answer, message = Answer.NO, f"do not stop {subject}"
        elif doubts:
            answer, message = Answer.UNKNOWN, f"it may not be safe to stop {subject}"
        else:
            luns = "every LUN that was checked" if question.ignored_luns else "every LUN"
            answer, message = Answer.YES, f"{luns} keeps at least {amount(question.min_paths, 'working path')} without {subject}"
        left_out_names = tuple(dict.fromkeys([*(node.name for node in left_out), *agentless.left_out]))
        return StopVerdict(
            answer,
            message,
            (*objections, *doubts),
            tuple(self._all_warnings(left_out_names, name_of)),
            self._lost,
            left_out_names,
            (
                *(Unchecked(item.code, item.why) for item in self._unrelated.completed(name_of)),
                *unchecked_facts(self._san, question, self._paths.exposures),
                *unproven_paths(self._san, self._paths.probes, self._counted_links),
                *unchecked_iscsid(self._san, question, self._counted_links),
                *agentless.not_checked,
            ),
        )

    def _all_warnings(self, left_out: Sequence[str], name_of: Callable[[str], str]) -> Iterator[str]:
        yield from (item.text() for item in self._warnings.completed(name_of))
        yield from give_up_warnings(self._exposed_links, self._question.connections, len(self._san.nodes))
        for name in left_out:
            if name in self._question.ignored_nodes:
                yield f"{name} is left out at your request"
            else:
                why = "has left the cluster" if self._san.nodes[name].left else "is in maintenance and unreachable"
                yield f"{name} is left out, because it {why}, and its last report had no running guests and no affected LUN in use"
        for lun in sorted(self._question.ignored_luns):
            yield f"{name_of(lun)} is left out at your request, and may lose its last path"
        if self._assumes_fabrics:
            yield "the two fabrics have different names, but could be virtual fabrics of one switch. Label both to confirm them"

    def _node_doubts(self, node: SanNode) -> list[Caveat]:
        doubts = [*(caveat("report-incomplete", gap, REMEDIES[gap]) for gap in node.gaps), *self._question.doubts.get(node.name, ())]
        if node.name not in self._question.ages and not doubts:
            doubts.append(caveat("report-incomplete", "does not report for how long its paths have worked", WAIT))
        return [_about(node, doubt) for doubt in doubts]

    def _pathless_doubts(self, node: SanNode) -> Iterator[Caveat]:
        exposures = self._paths.exposures
        parts = [part for part in self._question.parts if may_carry_ip(part, exposures)]
        for storage in self._question.pathless.get(node.name, ()):
            links = pathless_links(self._san, node.name, storage.portal)
            is_exposed = any(exposures.of(link, parts).dependence >= Dependence.POSSIBLE for link in links)
            if is_exposed and storage.name not in self._question.ignored_luns:
                why = "the guests of storage {storage} connect to {portal} without multipath, and may lose that portal"
                step = Retry(("--ignore-lun", storage.name), "If they are stopped or the portal stays up, ")
                yield caveat("no-multipath", why, step, storage=storage.name, portal=storage.portal)

    def _check_node(self, node: SanNode) -> None:
        for group in (*node.groups, *node.detaching):
            unrelated = unrelated_luns(node, group, self._question.parts, self._paths.exposures)
            if unrelated:
                self._unrelated.add(_UNRELATED, node, Group(group.pattern, unrelated))
            if luns := group.luns - unrelated - self._question.ignored_luns:
                self._check_group(node, Group(group.pattern, luns))

    def _last_needed(self, node: SanNode) -> set[str]:
        """Return the LUNs that keep a silent node from being left out. Its old paths never count as working.

        These are the LUNs that it last used with a path through the parts or with none, and those for which the answer was no.
        """
        question = self._question
        needed: set[str] = set()
        for group in (*node.groups, *node.detaching):
            pattern = group.pattern
            luns = group.luns - question.ignored_luns - unrelated_luns(node, group, question.parts, self._paths.exposures)
            paths = [(Link(node.name, path.host_port, path.array_port), path) for path in pattern.paths]
            alive = [(link, path) for link, path in paths if path.state not in DOWN_STATES]
            remaining = [(link, path) for link, path in alive if self._paths.exposure(link).dependence is not Dependence.CERTAIN]
            is_exposed = any(self._paths.exposure(link).dependence >= Dependence.POSSIBLE for link, _ in paths)
            was_refused = bool(alive) and not pattern.detaching and _count_links(remaining) < question.min_paths
            may_be_affected = is_exposed or not alive or not pattern.known or pattern.truncated
            if was_refused:
                needed |= luns
            elif may_be_affected and pattern.in_use is not InUse.NO:
                needed |= luns.difference(question.unused_luns.get(node.name, ()))
        return needed

    def _doubt_lun(self, doubt: Caveat, node: SanNode, group: Group) -> None:
        self._doubts.add(doubt, node, group, offers_ignore=True)

    def _warn(self, template: str, node: SanNode, group: Group, **parameters: str) -> None:
        self._warnings.add(caveat("stop-side-effect", template, **parameters), node, group)

    def _check_group(self, node: SanNode, group: Group) -> None:
        pattern = group.pattern
        alive = [(Link(node.name, path.host_port, path.array_port), path) for path in pattern.paths if path.state not in DOWN_STATES]
        if not pattern.known:
            step = WAIT._replace(after=", or see `pathmesh status`")
            self._doubts.add(caveat("paths-unknown", "the paths of {luns} are unknown", step), node, group)
        elif pattern.truncated:
            remedy = f"Reduce the sessions or zones to {limit('paths_per_lun')} paths per LUN"
            self._doubt_lun(caveat("paths-unknown", "there are more paths to {luns} than a node can report", remedy), node, group)
        elif alive:
            self._check_alive(node, group, alive)
        elif pattern.in_use is InUse.NO:
            self._warn("no path leads to {luns} already, and nothing uses the storage there", node, group)
        else:
            use = "is" if pattern.in_use is InUse.YES else "may be"
            why = f"no path leads to {{luns}} already, and the storage {use} in use"
            self._doubt_lun(caveat("no-paths", why, "Restore the paths"), node, group)

    def _check_alive(self, node: SanNode, group: Group, alive: Sequence[tuple[Link, SanPath]]) -> None:
        pattern, needed = group.pattern, self._question.min_paths
        remaining = [(link, path) for link, path in alive if self._paths.exposure(link).dependence is not Dependence.CERTAIN]
        self._exposed_links.update(link for link, _ in alive if self._paths.exposure(link).dependence >= Dependence.POSSIBLE)
        remark = ""
        if any(path.is_passive for _, path in remaining) and stays_on_standby(self._san, group, self._question.parts):
            remaining = [(link, path) for link, path in remaining if not path.is_passive]
            alive = [(link, path) for link, path in alive if not path.is_passive]
            remark = _NO_TAKEOVER
        if pattern.detaching and _count_links(remaining) < needed:
            self._doubt_lun(caveat("detaching", "{luns} would keep too few paths, and may be about to be detached", WAIT), node, group)
        elif not remaining:
            direct = " (used without a multipath map)" if pattern.attachment is LunAccess.DIRECT else ""
            self._objections.add(caveat("last-path", f"{{luns}} would lose the last path{direct}{remark}"), node, group)
            self._lost[node.name].append(group)
        elif _count_links(remaining) < needed:
            self._objections.add(caveat("too-few-paths", "{luns} would keep fewer than {paths} paths" + remark, paths=needed), node, group)
        elif any(not path.host_port and not path.array_port for path in pattern.paths):
            step = "Check its paths with `pathmesh lun show`"
            self._doubt_lun(caveat("paths-unknown", "a path of {luns} is of unknown origin", step), node, group)
        elif pattern.in_use is not InUse.NO and _has_only_standby_paths(alive):
            why = "only standby paths lead to {luns} already, and they serve no I/O"
            self._doubt_lun(caveat("no-paths", why, "Restore the others"), node, group)
        elif doubt := self._takeover_doubt(group, remaining):
            self._doubts.add(doubt.after("the standby paths of {luns} do not count, because"), node, group)
        else:
            self._check_remaining(node, group, remaining, is_affected=len(remaining) < len(alive))

    def _takeover_doubt(self, group: Group, remaining: Sequence[tuple[Link, SanPath]]) -> Caveat | None:
        """Return why the active gateway may outlast the stop of its known ports, if the answer relies on a takeover."""
        if not has_active_and_standby(group.pattern) or not any(path.is_passive for _, path in remaining):
            return None
        ports = sorted(active_gateway(self._san, group).possible_ports - stopped_ports(self._question.parts))
        if not ports:
            return None
        doubt = caveat("controller-unknown", "array port {port} may belong to the active gateway", port=self._san.port_name(ports[0]))
        return needs_label(doubt, "controller", ports[0])

    def _check_remaining(self, node: SanNode, group: Group, remaining: Sequence[tuple[Link, SanPath]], *, is_affected: bool) -> None:
        doubts = [self._paths.of(link, path) for link, path in remaining]
        counted = [entry for entry, doubt in zip(remaining, doubts, strict=True) if doubt is None]
        if _count_links(counted) < self._question.min_paths:
            is_single_disk = len(group.pattern.paths) == 1 and self._paths.exposure(remaining[0][0]).doubt is not None
            for doubt in dict.fromkeys(filter(None, doubts)):
                self._doubts.add(
                    doubt.after("a remaining path of {luns} does not count, because"), node, group, offers_ignore=is_single_disk
                )
            return
        self._counted_links.update(link for link, _ in counted)
        for link, _ in remaining:
            if self._paths.probes.loses_large_frames(link):
                self._warn("a path of {luns} to {port} loses large frames", node, group, port=self._san.port_name(link.array_port))
        proven = [(link, path) for link, path in counted if self._paths.exposure(link).dependence is Dependence.NO]
        self._assumes_fabrics |= _count_links(proven) < self._question.min_paths
        waiting = [entry for entry, doubt in zip(remaining, doubts, strict=True) if doubt and self._paths.is_only_waiting(entry[0], doubt)]
        if is_affected and len(counted) < group.pattern.min_paths:
            self._warn(_few_paths(len(counted), len(waiting), group.pattern.min_paths), node, group)
        if is_affected and all(path.state is PathState.STANDBY for _, path in (*counted, *waiting)):
            advice = ". Stop the gateway itself, and not just its network" if any(path.is_passive for _, path in counted) else ""
            self._warn(f"{{luns}} would keep only standby paths, so the array must fail over{advice}", node, group)
        if is_affected and not group.pattern.queues:
            self._warn("I/O to {luns} is not queued, so it fails if the remaining paths are interrupted even briefly", node, group)


def _about(node: SanNode, doubt: Caveat) -> Caveat:
    """Complete a doubt whose clause follows the name of a node."""
    steps = tuple(
        step._replace(after=fill_place(step.after, node.name)) if isinstance(step, Retry) else fill_place(step, node.name)
        for step in doubt.steps
    )
    return doubt.after("{node}", node=node.name)._replace(steps=steps, nodes=(node.name,))


def _unreachable(node: SanNode, template: str, **parameters: str) -> Caveat:
    ignore = Retry(("--ignore-node", node.name), "If the host is switched off, ")
    return _about(node, caveat("node-unreachable", f"is unreachable, {template}", "Start its agent", ignore, **parameters))


def _few_paths(counted: int, waiting: int, min_paths: int) -> str:
    """Return the template of the warning that fewer paths count than a LUN should have."""
    kept = amount(counted + waiting, "path")
    text = f"only {kept}, which is below min-paths" if counted + waiting < min_paths else kept
    wait = f". The check still waits for {waiting} of them, because paths have just changed" if waiting else ""
    return f"{{luns}} would keep {text}{wait}"


def _has_only_standby_paths(alive: Collection[tuple[Link, SanPath]]) -> bool:
    """Return whether the only paths with access are on standby."""
    return {PathState.STANDBY if path.is_passive else path.state for _, path in alive} - {PathState.NO_ACCESS} == {PathState.STANDBY}


def _count_links(paths: Collection[tuple[Link, SanPath]]) -> int:
    """Count the paths. Several sessions over one link are one path."""
    return len({link for link, _ in paths})
