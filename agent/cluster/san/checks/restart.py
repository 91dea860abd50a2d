"""The evidence that a part has gone down and returned, for a question with `after`.

The caller watches the outage, because an agent may restart meanwhile. The agent accepts the caller's statement only as far as the ages
of the links support it.

`ok-to-stop --after` waits until the part has gone down on all its links, returned and settled. A link that was already down while the
rest of the part was up does not have to return.
"""

from typing import NamedTuple

from agent.cluster.san.caveats import WAIT, Caveat, caveat
from agent.cluster.san.checks.question import Question
from agent.cluster.san.graph import LinkState, San
from agent.cluster.san.parts import Link, Part
from agent.cluster.san.paths import LunAccess


class RestartClaim(NamedTuple):
    """The caller's statements: the part has `returned`, it went down `since` seconds ago, and the array has `verified` its return."""

    returned: bool = False
    since: int = 0
    verified: bool = False


def restart_progress(san: San, part: Part, question: Question) -> dict[str, list[Link]]:
    """Sort the links of a part into `up`, `down` and `unknown`. `unsettled` are those of the first kind that changed recently.

    Nodes that are left out of the answer are left out here too, and so are links that no node checks.
    """
    links: dict[str, list[Link]] = {"up": [], "down": [], "unknown": [], "unsettled": []}
    for link in sorted(part.links):
        status = san.links[link]
        unchecked = all(group.pattern.attachment is LunAccess.DIRECT for group in status.groups)
        if unchecked or question.leaves_out(san.nodes[link.node]):
            continue
        links[status.state.value].append(link)
        if status.state is LinkState.UP and not question.has_settled(link):
            links["unsettled"].append(link)
    return links


def restart_doubt(san: San, part: Part, question: Question, claim: RestartClaim) -> Caveat | None:
    """Return why the part is not known to have restarted, or None if it is."""
    step = "Start `ok-to-stop --after` before you restart it"
    not_seen = caveat("not-restarted", "{part} is not known to have gone down and returned", step, part=part.title)
    if not claim.returned:
        return not_seen
    links = restart_progress(san, part, question)
    if not links["up"] or links["unknown"] or links["unsettled"]:
        return caveat("not-restarted", "{part} has not returned and settled", WAIT, part=part.title)
    recorded = [question.ages[link.node].changed.get(link, 0.0) for link in links["up"] if link not in question.ages[link.node].new]
    # A node that began to observe its links during the outage has recorded no change, but its links are young too.
    oldest = claim.since or max(recorded, default=0.0)
    if any(question.ages[link.node].of(link) > oldest for link in links["up"]) or not oldest:
        return not_seen
    if san.ports_move(part) and not claim.verified:
        step = "Check it on the array, end its maintenance, and ask again without `--after`"
        return caveat("ports-moved", "the ports of {part} may have moved to its partner", step, part=part.title)
    return None
