"""Generated configurations end as refused for a true reason, as failed with their true cause, or as applied in full.

`PATHMESH_CONFIGURATION_SEEDS` selects other seeds for the nightly test, for example `17` or `200-249,300`.
"""

import copy
import os
import traceback
from collections import Counter

import pytest

from scripts.hostlab.image import RELEASES
from tests.host.configurations.bench import APPLIED, FAILED, REFUSED, Bench
from tests.host.configurations.judge import judge
from tests.host.queueing.forecasts import Forecasts
from tests.support.configurations.generator import generate
from tests.support.configurations.keywords import NEW, OLD
from tests.support.configurations.model import ARRAY_DISKS, NIGHTLY_SEEDS

SEEDS = "PATHMESH_CONFIGURATION_SEEDS"
TOOLS = {"bookworm": OLD, "trixie": NEW}
SAMPLE = (1, 2, 5, 8, 15, 21, 22, 23, 25, 26)
"""Seeds with few writes, among them a refusal, a rollback, friendly names, and a host whose checker the disks reject."""
PLAIN_SEED = 1
"""A seed of the sample whose writes are all applied."""
FORECAST_SEED, FORECASTS = 2, 5
"""The sample of `test_forecasts.py`, which shares this boot."""


def selected_seeds():
    if not os.environ.get(SEEDS):
        return NIGHTLY_SEEDS
    ranges = [part.split("-") for part in os.environ[SEEDS].split(",")]
    return [seed for bounds in ranges for seed in range(int(bounds[0]), int(bounds[-1]) + 1)]


def run_seeds(node, release, seeds):
    """Run and judge all seeds, whatever happens to one of them. Return their records if none has a mistake."""
    bench = Bench(node)
    records = {}
    outcomes = Counter()
    wrong = []
    for seed in seeds:
        configuration = generate(seed, TOOLS[release])
        try:
            records[seed] = bench.run(configuration)
            outcome, mistakes = judge(configuration, records[seed])
            report = "".join(f"{mistake.kind}: {mistake.details}\n" for mistake in mistakes)
        except Exception:
            outcome, report = "without a verdict", traceback.format_exc()
        outcomes["wrong" if report else outcome] += 1
        if report:
            wrong.append(seed)
            print(f"==== {SEEDS}={seed} on {release}, {outcome}\n{report}{configuration.describe()}", flush=True)
    print(f"{release}: {dict(outcomes)}")
    assert not wrong, f"{SEEDS}={','.join(map(str, wrong))} on {release}"
    return records


@pytest.mark.parametrize("release", ["trixie"])
def test_a_sample_passes_and_the_judge_notices_each_falsified_result(guests, release):
    with guests("n1") as [node]:
        records = run_seeds(node, release, SAMPLE)
        node.stop_agent("KILL")
        Forecasts(node, ARRAY_DISKS).compare(FORECAST_SEED, FORECASTS)

    for kind, falsify in FALSIFICATIONS:
        record = copy.deepcopy(records[PLAIN_SEED])
        falsify(record, record.last_accepted)
        assert kind in [mistake.kind for mistake in judge(generate(PLAIN_SEED, TOOLS[release]), record).mistakes]


@pytest.mark.nightly
@pytest.mark.parametrize("release", RELEASES)
def test_every_seed_passes(guests, release):
    with guests("n1") as [node]:
        run_seeds(node, release, selected_seeds())


def replacing(subject, old, new):
    def falsify(_, write):
        assert old in write.host[subject]
        write.host[subject] = write.host[subject].replace(old, new)

    return falsify


def replacing_in_notes(old, new):
    def falsify(record, _):
        for note in (note for check in record.audit["checks"] for note in check["notes"]):
            note["text"] = note["text"].replace(old, new)

    return falsify


def finding(code, write):
    wwid = write.host["maps"].partition("|")[0]
    return {"code": code, "message": wwid, "ids": [wwid], "hint": "a blacklist rule", "severity": "error"}


def fail_reads(_, write):
    write.host["reads"] = ""


def add_problem(record, write):
    record.problems.append(finding("map-differs", write))


def add_warning(record, _):
    [check] = [check for check in record.audit["checks"] if check["code"] == "setting-misses-lun"]
    check["warnings"].append({"evidence": "/etc/multipath.conf, line 2: the running multipathd has not read failback 15"})


def fail_apply(_, write):
    assert write.state == APPLIED
    write.state = FAILED
    write.apply["errors"] = [finding("reconfigure-failed", write)]


def refuse(_, write):
    write.state = REFUSED
    write.answer = {"problems": [finding("overrides-blacklist", write)]}


FALSIFICATIONS = (
    ("the map has another value", replacing("table", "service-time", "round-robin")),
    ("the map has another value", replacing("table", "pg_init_retries 50", "pg_init_retries 5")),
    ("the map has another value", replacing("maps", "|on", "|12 chk")),
    ("multipathd has another value", replacing("config", "failback 15", "failback 20")),
    ("applied, but reads fail", fail_reads),
    ("false problem map-differs", add_problem),
    ("false warning setting-misses-lun", add_warning),
    ("the audit shows a wrong value", replacing_in_notes("failback 15", "failback manual")),
    ("the audit shows a wrong origin", replacing_in_notes("(built in)", "(default)")),
    ("the audit shows a wrong queueing time", replacing_in_notes("without a time limit", "for 60 s")),
    ("false error reconfigure-failed", fail_apply),
    ("false refusal overrides-blacklist", refuse),
)
