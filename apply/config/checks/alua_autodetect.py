"""A LUN's own `prio` and `path-grouping-policy` on arrays with ALUA: multipathd goes by what such an array says, and not by them.

So it is unless `detect_prio` and `detect_pgpolicy` are off, which cannot be said of a single LUN (multipath.conf(5)). Switched off for
all, they would change how the paths of all other LUNs are ranked; so the hint names the section that does it for one kind of array.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from apply.config.host_facts import Array, Hosts
from apply.config.model import Lun, Model
from apply.memo import ByKey, found_in
from apply.options.problems import Problem
from apply.syntax.effective_value import set_for_array
from apply.syntax.lexer import quote
from apply.syntax.reader import read
from store.codes.entry import Severity
from store.codes.settings import DETECTED_INSTEAD, DETECTED_ON_SOME
from store.document import WWID_PREFIX, Document

_SAID_BY_ALUA: Mapping[str, frozenset[str]] = {
    "prio": frozenset({"alua", "sysfs"}),
    "path_grouping_policy": frozenset({"group_by_prio", "group_by_tpg"}),
}
"""The options that are detected, each with the values that mean the same as detecting it."""
_SWITCH: Mapping[str, str] = {"prio": "detect_prio", "path_grouping_policy": "detect_pgpolicy"}
_POLICY_DETECTED_SINCE = (0, 9, 6)


def ignored(model: Model, hosts: Hosts) -> Iterator[Problem]:
    """The options of LUNs that have no effect, as far as this node knows their arrays."""
    chosen = _chosen(model.luns)
    for wwid in sorted(found_in(chosen)):
        lun, own, array = model.luns[wwid], chosen[wwid], hosts.array_of(wwid)
        if array is not None:
            detected = detects(model, array, lun.options)
            for keyword in own:
                if keyword in detected:
                    yield _problem(lun, array, keyword, holding_out(hosts) if keyword == "path_grouping_policy" else "")


@ByKey
def _chosen(lun: Lun) -> tuple[str, ...]:
    """The options that are detected, and for which an enabled LUN chooses something else."""
    own = (keyword for keyword in _SAID_BY_ALUA if keyword in lun.options and not means_detected(keyword, lun.options[keyword]))
    return tuple(own) if lun.enabled else ()


def means_detected(keyword: str, value: str) -> bool:
    """Whether a value says what is detected on arrays with ALUA anyway."""
    return value in _SAID_BY_ALUA.get(keyword, ())


def detects(model: Model, array: Array, options: Mapping[str, str]) -> frozenset[str]:
    """The keywords for which multipathd goes by what this array says, whatever the options of a LUN are."""
    if not array.alua:
        return frozenset()
    settings = {**model.defaults, **array.settings}
    if model.overrides:
        text = read(model.overrides)
        settings |= {**set_for_array(text, array.vendor, array.product), **text.merged("overrides")}
    by_alua = settings.get("detect_prio") != "no" or means_detected("prio", {**settings, **options}.get("prio", ""))
    return frozenset(keyword for keyword, switch in _SWITCH.items() if by_alua and settings.get(switch) != "no")


def holding_out(hosts: Hosts) -> str:
    """A node whose tools do not detect the policy yet; empty if there is none."""
    oldest = hosts.oldest_tools()
    return oldest[1] if oldest is not None and oldest[0] < _POLICY_DETECTED_SINCE else ""


def _problem(lun: Lun, array: Array, keyword: str, but_on: str) -> Problem:
    name, value = keyword.replace("_", "-"), lun.options[keyword]
    where = f" with multipath-tools 0.9.6 and later (node {but_on} has older ones)" if but_on else ""
    message = f"{lun.alias or lun.wwid}: {name} {value} has no effect{where}: {array.name} says by ALUA how its paths are used"
    section = f"devices {{ device {{ vendor {quote(array.vendor)} product {quote(array.product)} {_SWITCH[keyword]} no }} }}"
    hint = f"leave it out; or switch that off for all LUNs of this kind of array, in the overrides: {section}"
    return Problem(DETECTED_ON_SOME if but_on else DETECTED_INSTEAD, WWID_PREFIX + lun.wwid, message, name, hint, Severity.WARNING)


def refused(problem: Problem, before: Document, after: Document) -> Problem:
    """The same problem; an error if it is about an option that an edit sets now, and that would do nothing."""
    was, becomes = (document.get(problem.key, {}).get(problem.option) for document in (before, after))
    return replace(problem, severity=Severity.ERROR) if problem.code == DETECTED_INSTEAD and was != becomes else problem
