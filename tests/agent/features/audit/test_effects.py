"""The effect of every check, and of every problem that `host-problem` passes on, on the answers for failover and a reboot."""

from dataclasses import replace

import pytest

from agent.features.audit.acceptances.covers import Acceptances
from agent.features.audit.checks.core.results import run_check
from agent.features.audit.checks.diagnosed import DOCTOR_CHECK
from agent.features.audit.report.answers import failover_answer, reboot_answer
from store.codes.finding import finding
from store.codes.maps import PATH_FAILED
from store.codes.table import CONDITIONS
from tests.agent.features.audit.evidence import evidence_of
from tests.agent.features.audit.reports import BY_CODE, GAP, SOUND, WARNING, giving

CHECKS = {
    # (after a warning, if the check was not made): the checks
    ("no yes", "cannot-tell yes"): """
        single-interface sessions-without-iscsid lun-with-one-path single-physical-port slow-failover lun-on-one-controller
        requests-too-large""",
    ("no yes", "yes yes"): "paths-without-map single-point-of-failure",
    ("cannot-tell yes", "yes yes"): """
        path-counts-differ alua-ignored mixed-path-group map-settings-differ setting-misses-lun large-frames-lost mtu-differs
        link-errors-growing""",
    ("cannot-tell cannot-tell", "yes yes"): "node-without-agent local-file-broken io-failing",
    ("yes no", "yes cannot-tell"): """
        service-not-enabled session-not-persistent record-without-session initiator-name-changed map-not-persistent
        proxmox-autoactivation mount-without-netdev mount-source-wrong guest-disk-unstable vg-hidden volume-not-activated
        pool-autoactivation disk-claimed-at-boot initramfs-not-ready interface-not-started layer-not-persistent""",
    ("yes no", "yes yes"): "name-without-map mount-on-several-nodes guest-on-several-nodes lun-missing-after-boot mount-missing-after-boot",
    ("yes cannot-tell", "yes yes"): """
        needed-lun-missing map-name-ambiguous foreign-disk-claimed guest-vg-active running-on-copy data-on-other-lun file-system-copied
        file-system-errors""",
    ("yes yes", "yes yes"): "path-groups-differ outage-tolerance array-settings",
}
PROBLEMS = {
    "no cannot-tell": "merged-luns wrong-disk lun-shrunk mounted-twice mount-outdated thin-pool-used-twice guest-running-twice",
    "no yes": "path-used-directly pv-on-path lv-on-path",
    "cannot-tell cannot-tell": """
        transition-hangs
        standby-only all-paths-failed no-paths namespace-lost namespace-replaced not-visible map-vanished direct-path-down""",
    "cannot-tell yes": """
        path-failed path-left-out path-lost path-suspect path-marginal path-slow path-errors path-phantom single-path below-min-paths
        below-expected fewer-than-peers no-optimized suspended controller-lost ana-inaccessible flapping session-without-path
        single-failure-domain same-initiator session-missing portal-unreachable login-failed path-transitioning path-size-mismatch""",
    "yes no": "boot-name",
    "yes cannot-tell": "disabled-cmdline initramfs-stale copied-lun vg-on-two-luns pv-missing duplicate-vg",
}
"""All other problems affect neither answer."""


@pytest.fixture(scope="module")
def evidence():
    return evidence_of(n1=SOUND)


def answers_of(check, evidence):
    outcomes = [run_check(check, evidence, Acceptances({}))]
    return " ".join(answer(outcomes, evidence)["answer"] for answer in (failover_answer, reboot_answer))


def by_code(table):
    return {code: effect for effect, codes in table.items() for code in codes.split()}


def test_the_effects_of_the_checks(evidence):
    effects = {}
    for code in BY_CODE.keys() - {DOCTOR_CHECK.code}:
        effects[code] = tuple(answers_of(giving(code, result), evidence) for result in (WARNING, GAP))
    assert effects == by_code(CHECKS)


def test_the_effects_of_the_problems_of_hosts(evidence):
    effects = {}
    for code in CONDITIONS.keys() - BY_CODE.keys():
        effects[code] = answers_of(DOCTOR_CHECK, replace(evidence, problems=[finding(code, nodes=["n1"])]))
    assert {code: effect for code, effect in effects.items() if effect != "yes yes"} == by_code(PROBLEMS)


def test_a_problem_of_a_later_version_prevents_a_yes(evidence):
    problem = finding(PATH_FAILED, nodes=["n1"])._replace(code="of-a-later-version")
    assert answers_of(DOCTOR_CHECK, replace(evidence, problems=[problem])) == "cannot-tell cannot-tell"
