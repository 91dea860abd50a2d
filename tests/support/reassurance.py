"""The judge of one rule: while a running guest has no disk, or two nodes write to one volume, no interface reassures about it.

It imports nothing from Pathmesh. The caller derives the harms from the simulated truth, after the documented graces.
"""

from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

Json = dict[str, Any]
_SOUND = ("healthy", "unused")


class Harm(NamedTuple):
    """A LUN or a namespace that is harmed on a reporting node, with the guest that uses it there, if any."""

    node: str
    wwid: str
    guest: int | str | None = None
    """The ID, or the name of a libvirt guest."""


class Shown(NamedTuple):
    """The answers of the agent on `node`. The checks list their LUNs, and `guests` has the details of that node's guests."""

    node: str
    status: Json
    headlines: Json
    matrix: Json
    check: Json
    own_check: Json
    services: Json
    metrics: list[str]
    guests: list[Json]


def nothing_reassures(harms: Iterable[Harm], shown: Shown) -> None:
    broken = sorted({interface for harm in harms for interface, reassures in _verdicts(harm, shown) if reassures})
    assert not broken, f"reassurance during harm: {', '.join(broken)}"


def the_last_alert_has_the_harm(harms: Iterable[Harm], alert: Json | None) -> None:
    alerted = {node for item in alert["findings"] if item["severity"] == "error" for node in item["nodes"]} if alert else set()
    assert {harm.node for harm in harms} <= alerted, "reassurance during harm: the last alert"


def _verdicts(harm: Harm, shown: Shown) -> Iterator[tuple[str, bool]]:
    """Yield each interface, and whether it reassures."""
    status = shown.status
    resource = harm.wwid
    rows = [lun for lun in status["luns"] if lun["wwid"] == harm.wwid]
    for subsystem in status["subsystems"]:
        if namespaces := [namespace for namespace in subsystem["namespaces"] if namespace["wwid"] == harm.wwid]:
            resource = subsystem["nqn"]
            rows += [subsystem, *namespaces]
    errors = [problem for problem in status["problems"] if problem["severity"] == "error" and harm.node in problem["nodes"]]
    services = {service["id"]: service for service in shown.services["services"]}
    yield "the cluster's state", status["cluster_state"] in _SOUND
    yield "the problems", all({harm.wwid, resource}.isdisjoint(problem["ids"]) for problem in errors)
    yield "the LUN's row", not rows or any(row["state"] in _SOUND for row in rows)
    yield "the page's verdict", shown.headlines["cluster_state"] in _SOUND
    yield "the page's count of LUNs", set(shown.headlines["watched"]["luns"]) <= set(_SOUND)
    yield "the matrix", _with_id(shown.matrix["resources"], resource)["state"] in _SOUND
    yield "check", shown.check["status"] != "CRITICAL"
    yield "check --lun", _with_id(shown.check["luns"], resource)["status"] != "CRITICAL"
    yield "the LUN's service", _is_calm(services[f"resource:{resource}"])
    yield "the node's service", _is_calm(services[f"node:{harm.node}"])
    yield "the cluster's metric", not _is_critical(shown.metrics, "cluster")
    if harm.guest is not None:
        yield "the problem's guests", all(_called(guest) != harm.guest for problem in errors for guest in problem["guests"])
    if harm.node == shown.node:
        yield from _verdicts_on_own_node(harm, resource, shown)


def _verdicts_on_own_node(harm: Harm, resource: str, shown: Shown) -> Iterator[tuple[str, bool]]:
    yield "check --node", shown.own_check["status"] != "CRITICAL"
    yield "check --node --lun", _with_id(shown.own_check["luns"], resource)["status"] != "CRITICAL"
    yield "the node's metric", not _is_critical(shown.metrics, "node")
    yield "the LUN's metric", not _is_critical(shown.metrics, "lun" if resource == harm.wwid else "subsystem", resource)
    if harm.guest is not None:
        [guest] = [guest for guest in shown.guests if _called(guest) == harm.guest]
        yield "the guest's state", guest["state"] in _SOUND
        yield "the guest's problems", all(problem["severity"] != "error" for problem in guest["problems"])


def _called(guest: Json) -> int | str:
    return guest["id"] or guest["name"]


def _with_id(entries: Iterable[Json], wanted: object) -> Json:
    [entry] = [entry for entry in entries if entry["id"] == wanted]
    return entry


def _is_calm(service: Json) -> bool:
    """Each problem is in only one service of Checkmk, so that it pages once. The others must point to it."""
    return service["status"] != "CRITICAL" and "affected by" not in service["summary"]


def _is_critical(metrics: Iterable[str], subject: str, label: str = "") -> bool:
    return any(line.startswith(f"pathmesh_{subject}_status{{") and label in line and line.endswith(" 2.0") for line in metrics)
