"""Every code of the table as a problem: as an error that two peers report, and as a finding of two LUNs."""

import time

from msgspec.structs import replace

from scripts.comparison.helpers import helper
from scripts.comparison.recording import Recorder
from scripts.comparison.scenarios.scenario import Scenario
from scripts.comparison.scenarios.site import Site, running

_NAGIOS_STATUSES = range(4)
_MESSAGES = {"internal": "a bug"}
"""The recorder takes this code's own description for a failure of the scenario."""


def play(recorder: Recorder) -> None:
    """Show one code at a time, and record the status and the check."""
    finding, contribution, subject = helper("finding"), helper("Contribution"), helper("Subject")
    contributed: list[object] = []
    with running(recorder, "pure-fc", luns=2) as site:
        site.cluster._nodes["n1"].problems.sources.append(lambda _scope: contribution(findings=contributed))
        for code in helper("CODE_TABLE"):
            luns = site.hosts.wwids.values()
            message = _MESSAGES.get(code, "")
            contributed[:] = [finding(code, message, about=subject.LUN, ids=[wwid], nodes=["n1", "n2"]) for wwid in luns]
            _report_as_apply_error(site, finding(code, message))
            recorder.begin(code)
            recorder.command(site.run, "status --json")
            recorder.command(site.run, "check", statuses=_NAGIOS_STATUSES)


def _report_as_apply_error(site: Site, error: object) -> None:
    errors = helper("merge_error_history")([error], (), time.time() - 600, counted=True)
    for name in ("n2", "n3"):
        state = site.cluster._nodes[name].host._state
        state.outcome = replace(state.outcome, state=helper("ApplyState").FAILED, errors=errors)
    site.wait(1)


SCENARIOS = [Scenario("codes", "Each code is reported, one at a time.", play)]
