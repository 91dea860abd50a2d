"""One run of a plan, and its rule: less information never gives a better answer.

A bad answer may become "cannot tell", but never good, on any node. A critical check never becomes a warning.
"""

from collections.abc import Iterable, Iterator

from agent.cli.client import ApiError
from tests.agent.sequences.blinded.plans import HARMED, Plan
from tests.agent.sequences.blinded.site import LUN, OTHER_LUN, PORTS, Site, new_site

Answers = dict[str, str]
_GOOD = frozenset({"OK", "yes", "healthy"})
_FIELDS = {
    "check": ("check", "status"),
    "check --node": (f"check?node={HARMED}", "status"),
    "check --lun": (f"check?lun={LUN}", "status"),
    "ok-to-stop": ("san/ok-to-stop?parts=CT0&settle=0", "answer"),
    "guest show": ("guests/102", "state"),
    "maintenance off": (f"members/{HARMED}/readiness", "ready"),
}
_OF_THE_AUDIT = ("failover", "reboot")
QUESTIONS = (*_FIELDS, *_OF_THE_AUDIT)


def violations(plan: Plan) -> list[str]:
    """Run a plan, and return what breaks the rule, each violation once."""
    found: dict[str, str] = {}
    with new_site(plan.nodes, plan.mode) as site:
        site.luns[HARMED][LUN].user = plan.user
        site.luns["n1"][LUN if plan.harm == "absent-after-boot" else OTHER_LUN].user = "guest"
        with site.running():
            _harm(site, plan)
            # A good answer cannot improve. Leaving it out saves most of the time, because a yes makes the nodes read their hosts again.
            bad = [question for question, answer in ask(site, HARMED).items() if answer not in _GOOD]
            before = {node: ask(site, node, bad) for node in site.nodes}
            if set(before[HARMED].values()) <= {"not-found", *_GOOD}:
                return ["no answer shows the harm"]
            for step in plan.steps:
                site.take_away(step.action, step.node)
                for is_last in (False, True):
                    site.cluster.wait(step.seconds if is_last else step.delay)
                    if is_last and site.answering and not set(bad).isdisjoint(_OF_THE_AUDIT):
                        site.cluster.get("/v1/audit?refresh=1", on=site.answering[0])
                    for node in site.answering:
                        for text in _improvements(before[node], ask(site, node, bad)):
                            found.setdefault(text, f"{text} on {node} after {step}")
    return list(found.values())


def _improvements(before: Answers, now: Answers) -> Iterator[str]:
    for question, answer in now.items():
        if answer in _GOOD or (before[question], answer) == ("CRITICAL", "WARNING"):
            yield f"{question}: {before[question]} became {answer}"


def ask(site: Site, node: str, questions: Iterable[str] = QUESTIONS) -> Answers:
    """Return a node's answer to each question, or the code of its error."""
    answers = {}
    audit = None
    for question in questions:
        try:
            if question in _OF_THE_AUDIT:
                audit = audit or site.cluster.get("/v1/audit?refresh=0", on=node)
                answer = audit["answers"][question]["answer"]
            else:
                path, field = _FIELDS[question]
                answer = site.cluster.get(f"/v1/{path}", on=node)[field]
        except ApiError as error:
            answer = error.code
        answers[question] = {True: "yes", False: "no"}.get(answer, answer)
    return answers


def _harm(site: Site, plan: Plan) -> None:
    lun = site.luns[HARMED][LUN]
    if plan.maintenance:
        site.cluster.run("node", "maintenance", HARMED, "on")
    if plan.has_warning:
        site.luns["n1"][LUN if plan.shares_lun else OTHER_LUN].down = ("CT0",)
    match plan.harm:
        case "one-side-down":
            lun.down = ("CT1",)
        case "all-paths-down":
            lun.down = tuple(PORTS)
        case "down-on-all-nodes":
            for luns in site.luns.values():
                luns[LUN].down = tuple(PORTS)
        case "direct-path-down":
            lun.user = "guest"
            lun.fields["direct"] = "sdaa"
            site.show(70)  # only a later scan confirms the use of a path device
            lun.down = ("CT0",)
        case "shrunk":
            site.cluster.run("lun", "add", LUN)  # otherwise a restart of multipathd resizes the map, which ends the harm
            site.show(12)
            lun.fields["size_bytes"] = 2**33
        case "unmapped":
            lun.fields["unmapped"] = True
        case "mounted-twice":
            lun.user = site.luns["n1"][LUN].user = "mount"
        case "path-in-fstab":
            lun.user = "mount"
            site.put(HARMED, "etc/fstab", "/dev/sdaa /srv/data ext4 defaults 0 2\n")
        case "absent-after-boot":
            lun.user = "none"
            site.show(12)
            with site.rebooting(HARMED):
                del site.luns[HARMED][LUN]
        case "one-path-after-boot":
            with site.rebooting(HARMED):
                lun.ports = ("CT0",)
    site.show(12)
    site.cluster.get("/v1/audit?refresh=1")
    site.cluster.wait(12)
