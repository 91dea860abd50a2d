"""The reasons why a path that may survive a stop does not count.

After a link has gone down, the other links of its two ports do not count for the node's `max_polling_interval` plus 10 seconds. If the
settle time is below its default of 60 seconds, this wait is no longer than the settle time.
"""

from collections import defaultdict
from math import inf

from agent.cluster.san.caveats import WAIT, Caveat, Retry, caveat
from agent.cluster.san.checks.dependence import Dependence, Exposure, needs_end_of_maintenance
from agent.cluster.san.checks.exposure import Exposures
from agent.cluster.san.checks.iscsid import iscsid_doubt
from agent.cluster.san.checks.partners import endangered_ports
from agent.cluster.san.checks.question import DEFAULT_SETTLE_SECONDS, Question
from agent.cluster.san.graph import LinkState, San
from agent.cluster.san.parts import Link
from agent.cluster.san.paths import PathState, SanPath
from agent.cluster.san.probes import Probes
from store.codes.maps import REFRESH_ALUA_COMMAND

_REPAIR = Retry(WAIT.options, "Repair the path (see `pathmesh status`), and ")
_REFRESH = f"If the array reports that the port is active, refresh the state on that node with `{REFRESH_ALUA_COMMAND}`"
_STATE_DOUBTS = {
    PathState.NO_ACCESS: caveat("path-state", "its ALUA state is transitioning, unavailable or offline", WAIT, _REFRESH),
    PathState.BLOCKED: caveat("path-state", "it is blocked, and its port or session carries no I/O", WAIT),
    PathState.CHECKING: caveat("path-state", "its check has not finished", WAIT),
    PathState.SICK: caveat("path-state", "it is slow or has errors", _REPAIR),
}


class PathDoubts:
    """The doubts about the paths of one snapshot, for one question."""

    def __init__(self, san: San, question: Question) -> None:
        self._san = san
        self._question = question
        self.exposures = Exposures(san)
        self.probes = Probes(question.probes, san.arrays)
        self._exposure_cache: dict[Link, Exposure] = {}
        self._failure_ages = self._find_failures()
        self._endangered = endangered_ports(san, question)
        self._down_links: dict[str, list[Link]] = defaultdict(list)
        for link, status in san.links.items():
            if status.state is LinkState.DOWN:
                self._down_links[link.node].append(link)

    def exposure(self, link: Link) -> Exposure:
        """Return the link's dependence on the parts to stop."""
        if link not in self._exposure_cache:
            self._exposure_cache[link] = self.exposures.of(link, self._question.parts)
        return self._exposure_cache[link]

    def of(self, link: Link, path: SanPath) -> Caveat | None:
        """Return why the path does not count, or None if it counts."""
        if doubt := self.exposure(link).doubt or self._maintenance_doubt(link) or iscsid_doubt(self._question.iscsid, link):
            return doubt
        if self.probes.loses_large_frames(link):
            step = "Correct the MTU of its switch ports, and run `pathmesh audit --refresh`"
            return caveat("large-frames", "it loses large frames on the way to {port}", step, port=self._san.port_name(link.array_port))
        if path.state not in (PathState.WORKING, PathState.STANDBY):
            return _STATE_DOUBTS.get(path.state, caveat("path-state", "it is {state}", _REPAIR, state=str(path.state)))
        if self.exposures.host_facts(link).link == "down":
            return caveat(
                "link-may-be-down", "host port {port} reports that its link is down", _REPAIR, port=self._san.port_name(link.host_port)
            )
        if (status := self._san.links.get(link)) is not None and status.state is LinkState.DOWN:
            # Nothing checks the path of a disk without a map.
            return caveat("link-may-be-down", "all checked paths on its link are down", _REPAIR)
        if self._may_be_a_down_link(link):
            return caveat("link-may-be-down", "one of its ports is unknown, so it may use a link that is down", _REPAIR)
        return self._recent_change(link) or self._endangered.get(link.array_port)

    def is_only_waiting(self, link: Link, doubt: Caveat) -> bool:
        """Return whether a path with this doubt works, and is distrusted only because of a recent change."""
        return doubt == self._recent_change(link) and link.array_port not in self._endangered

    def _may_be_a_down_link(self, link: Link) -> bool:
        """Return whether a link has an unknown end, and its known ends fit a link of its node that is down."""
        if link.host_port and link.array_port:
            return False
        down = self._down_links[link.node]
        return any(link.host_port in ("", other.host_port) and link.array_port in ("", other.array_port) for other in down)

    def _maintenance_doubt(self, link: Link) -> Caveat | None:
        for part in self._question.maintenance:
            dependence = self.exposures.of(link, [part]).dependence
            if dependence >= Dependence.POSSIBLE:
                verb = "leads" if dependence is Dependence.CERTAIN else "may lead"
                doubt = caveat("maintenance", f"it {verb} through {{part}}, which is in maintenance", part=part.title)
                return needs_end_of_maintenance(doubt, part.id)
        return None

    def _recent_change(self, link: Link) -> Caveat | None:
        ages, settle = self._question.ages.get(link.node), self._question.settle
        if ages is None:
            return None  # this is a doubt about the whole node
        if ages.of(link) < settle and link in ages.suspected:
            why = "its node waits {seconds} s after a path failure that it cannot assign to a link"
            return caveat("unsettled", why, WAIT, seconds=f"{settle:g}")
        if ages.of(link) < settle:
            had_outage = link in ages.changed and link not in ages.new
            what = "a path on its link failed or returned" if had_outage else "its node began to observe it"
            return caveat("unsettled", what + " less than {seconds} s ago", WAIT, seconds=f"{settle:g}")
        # An admin who shortens the settle time also shortens this wait.
        detection = ages.detection if settle >= DEFAULT_SETTLE_SECONDS else min(settle, ages.detection)
        for node, port in ((link.node, link.host_port), ("", link.array_port)):
            if self._failure_ages.get((node, port), inf) >= detection:
                continue
            if detection == inf:
                doubt = caveat("port-failures", "have failed, and its node's polling interval is unknown", "Restore these paths")
            else:
                why = "have just failed, and its node may need {seconds} s to notice more"
                doubt = caveat("port-failures", why, WAIT, seconds=f"{detection:g}")
            return doubt.after("other paths through port {port}", port=self._san.port_name(port))
        return None

    def _find_failures(self) -> dict[tuple[str, str], float]:
        """Return the seconds since a link through each port went down. Other paths through the port may be dead and not checked yet."""
        question, failures = self._question, dict[tuple[str, str], float]()
        planned = [*question.parts, *question.maintenance]
        for name, ages in question.ages.items():
            if name not in self._san.nodes or not self._san.nodes[name].fresh:
                continue
            for link, age in ages.changed.items():
                status = self._san.links.get(link)
                if (status is not None and not status.paths_down) or self.exposures.of(link, planned).dependence is Dependence.CERTAIN:
                    continue
                for end in ((name, link.host_port), ("", link.array_port)):
                    if end[1]:
                        failures[end] = min(age, failures.get(end, inf))
        return failures
