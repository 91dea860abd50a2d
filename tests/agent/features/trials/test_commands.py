"""Trials from the command line to the hosts' files."""

import json

import pytest

from agent.host.readers.subjects import SubjectReader
from scripts.cluster.san import SimulatedSan
from tests.agent.api.schema_check import SchemaCheck

pytestmark = pytest.mark.slow

CHANGE = "defaults set no-path-retry=77 --canary n2 --soak 40"
TRIED = 'no_path_retry "77"'
DEVICE = 'devices {\n device {\n  vendor "PURE"\n  product "FlashArray"\n  fast_io_fail_tmo 10\n }\n}\n'


def test_a_good_change_reaches_the_held_node_after_the_soak(site):
    luns = site.cluster.directory / "n2/luns.toml"
    luns.write_text(luns.read_text().replace("[[lun.path]]\n", "[[lun.path]]\niops = 50\n", 1))
    before, during = site.files("n1"), {}
    output = site.run(CHANGE, at={35: lambda: during.update(n1=site.files("n1"), n2=site.files("n2"))})
    assert during["n1"] == before and TRIED in during["n2"] and TRIED in site.files("n1")
    assert "(30 of 40 s)" in output and "never fails a path" in output and "idle on the canaries: vm-02\n" in output
    end, start = (edit["edit"] for edit in site.get("/v1/history")["edits"][:2])
    site.run(f"config rollout {start}")
    assert "only ends a trial" in site.run(f"config revert {end}", 1)
    result = json.loads(site.run(f"config revert {start} --canary n1 --soak 1 --json"))
    assert result["outcome"]["rollout"]["done"] and site.files("n2") == before
    assert SchemaCheck().response("GET", "/v1/trials/{edit}", result["outcome"]["trial"]) == []


def test_a_new_problem_of_the_canary_reverts_the_change(site):
    before = site.files("n1")
    output = site.run(CHANGE, 1, at={10: lambda: site.fail("n2+CT0"), 60: site.fail})
    assert "path-failed: vm-01, vm-02 on n2" in output and "was reverted; n2 recovered" in output
    assert site.files("n1") == site.files("n2") == before
    end, start = (edit["edit"] for edit in site.get("/v1/history")["edits"][:2])
    assert "has aborted it" in site.run(f"config rollout {start} --wait", 1)
    assert "--canary NODE`" in site.run(f"config revert {end}", 1)
    assert SchemaCheck().response("GET", "/v1/trials/{edit}/recovery", site.get(f"/v1/trials/{start}/recovery")) == []


def test_an_old_problem_counts_only_if_it_gets_worse(site):
    first, second = (f"n2+{port.name}" for port in site.san.array_ports[:2])
    site.fail(first)
    site.wait(15)
    assert "unknown whether these affected LUNs had I/O" in site.run("lun set vm-01 no-path-retry=5 --canary n2 --soak 1")
    output = site.run(CHANGE, 1, at={10: lambda: site.fail(first, second)})
    assert "usable paths have dropped" in output and "problems remain on n2" in output
    assert "step: Restore the path" in output


def break_the_apply(site, keyword="verbosity"):
    (site.cluster.directory / "n2/etc/conf.d/99-local.conf").write_text(f"defaults {{\n {keyword} 2\n}}\n")
    site.run(f"defaults set {keyword.replace('_', '-')}=3")


def add_absent_lun(site):
    site.run("lun add 3600140500000000a0000000000000099 alias=absent nodes=n1,n2")


def recovery_of(site, trial, on="n1"):
    site.wait(20)
    return site.get(f"/v1/trials/{trial}/recovery", on=on)


@pytest.mark.parametrize("older_problem", [break_the_apply, add_absent_lun])
def test_an_older_problem_does_not_block_the_recovery(site, older_problem):
    older_problem(site)
    site.wait(30)
    trial = site.open_trial(CHANGE)
    assert site.get(f"/v1/trials/{trial}")["verdict"] != "soaking"
    site.run("config rollout --abort")
    assert recovery_of(site, trial)["recovered"] and TRIED not in site.files("n2")
    break_the_apply(site, "retrigger_tries")
    assert [problem["code"] for problem in recovery_of(site, trial)["problems"]][:1] == ["overridden-locally"]


def test_a_recovery_names_its_doubt(site):
    site.fail("n2+CT0")
    site.wait(15)
    trial = site.open_trial(CHANGE)
    site.get(f"/v1/trials/{trial}", on="n2")
    site.run("config rollout --abort")
    assert recovery_of(site, trial)["recovered"]
    assert "may be older than the trial" in recovery_of(site, trial, on="n2")["message"]
    site.fail()
    add_absent_lun(site)
    assert recovery_of(site, trial)["message"] == "n2 does not know the state of absent yet"


def test_a_failed_apply_reverts_the_change(site):
    (site.cluster.directory / "n2/etc/conf.d/99-local.conf").write_text("defaults {\n verbosity 2\n}\n")
    output = site.run("defaults set verbosity=3 --canary n2", 1)
    assert "overridden-locally" in output and "n2 recovered" in output
    assert "verbosity" not in site.run("defaults show")


@pytest.mark.parametrize(
    ("fault", "reason"),
    [
        (lambda site: site.fail("CT0"), "nodes without the change have it too"),
        (lambda site: site.cluster.stop("n2", "agent"), "n2 is unreachable"),
        (lambda site: (site.run("lun set vm-01 no-path-retry=3"), site.fail("n2+CT0")), "a later change may be the cause"),
    ],
)
def test_the_hold_stays_if_the_command_cannot_tell(site, fault, reason):
    assert reason in site.run(CHANGE, 1, at={10: lambda: fault(site)}).partition("undecided")[2]
    assert site.get("/v1/trials")["trials"] and TRIED not in site.files("n1")


def test_the_last_report_of_a_canary_that_has_just_died_does_not_pass(site):
    trial = site.open_trial("defaults set no-path-retry=77 --canary n2 --soak 1")
    assert site.get(f"/v1/trials/{trial}")["verdict"] in ("soaking", "passed")
    site.wait(6)
    site.cluster.stop("n2", "host")
    assert site.get(f"/v1/trials/{trial}")["verdict"] == "applying"


def test_an_interrupted_trial_stays_open_until_an_editor_ends_it(site, monkeypatch):
    trial = site.open_trial(CHANGE)
    site.wait(70)
    assert "trial open on n2" in site.run("check")
    assert "trial open on n2" in site.run("status")
    output = site.run("config rollout --wait 2", 1, on="n2")
    assert "n1    held" in output and "n2    applied" in output and "--abort" in output
    assert SchemaCheck().response("GET", "/v1/rollout", site.get("/v1/rollout")) == []
    assert "--continue" in site.run("defaults set no-path-retry=1", 1)
    assert "reaches n1 only when the trial ends" in site.run("lun set vm-01 no-path-retry=33")
    assert "n1    held" in site.run("config rollout --wait 4", 1)
    for line in ("lun set vm-02 alias=other --dry-run", "lun set vm-02 alias=other"):
        assert "under the same name" in site.run(line)
    site.run("config rollout --continue --dry-run")
    site.run("config rollout --abort --dry-run")
    monkeypatch.setattr("agent.cluster.view.queries.trials.OVERDUE_SECONDS", 60)
    assert "trial has been open" in site.run("check", 1)
    site.run("config rollout --abort --wait", on="n2")
    assert 'no_path_retry "33"' in site.files("n1") and TRIED not in site.files("n1") + site.files("n2")
    assert "no trial is open" in site.run("config rollout --continue", 1)

    site.open_trial(CHANGE)
    assert "not a trial in progress" in site.run(f"config rollout {trial} --continue", 1)
    site.run("config rollout --continue --wait")
    assert TRIED in site.files("n1")


def test_a_command_does_not_end_the_trial_that_has_replaced_its_own(site):
    def replace():
        site.run("config rollout --abort")
        site.open_trial(CHANGE)

    assert "another command has ended trial" in site.run(CHANGE, 4, at={5: replace})
    assert site.get("/v1/trials")["trials"]


def test_every_command_that_changes_hosts_starts_a_trial(site, monkeypatch):
    site.run("overrides set -", stdin=DEVICE)
    site.run("lun set vm-01 no-path-retry=3")
    site.run("lun rm vm-02")
    site.run("config rollout --wait")
    monkeypatch.setenv("VISUAL", "sed -i s/retry.3/retry\\ 4/")
    before, text = site.files("n1"), site.run("config export --quiet").replace("retry 3", "retry 4")
    lines = ["defaults unset polling-interval", "lun unset vm-01 no-path-retry", "lun rm vm-01", f"lun add {site.san.wwids['vm-02']}"]
    lines += ["overrides clear", "config edit", "storage add multipath more", "storage set san nodes=n2", "storage rm san"]
    inputs = {"config apply -": text, "config import -": text, "overrides set -": DEVICE.replace("10", "9")}
    for line in (*lines, *inputs):
        site.open_trial(f"{line} --canary n2", inputs.get(line, ""))
        assert site.files("n1") == before, line
        site.run("config rollout --abort --wait")


def test_a_dry_run_and_a_refusal_write_nothing(site):
    site.run("lun add 3624a9370e92ace0b12e941bf000cb4d5 --alias far")
    site.run("config rollout --wait")
    history = site.get("/v1/history")
    output = site.run(f"{CHANGE} --dry-run")
    assert "canary n2; held n1; soak 40 s" in output and "would change on n2:" in output and "90-pathmesh.conf" in output
    assert "no canary has these affected LUNs: far" in output
    assert "nothing to change" in site.run("defaults set no-path-retry=12 --canary n2")
    assert "requires --canary" in site.run("defaults set no-path-retry=1 --soak 5", 2)
    for line, reason in {
        "defaults set no-path-retry=1 --canary=": "not a member",
        f"{CHANGE} --canary n9": "not a member",
        f"{CHANGE} --canary n1": "no node would be held",
        "lun set far no-path-retry=1 --canary n2": "none of the affected LUNs (far)",
        "lun set vm-01 alias=other --canary n2": "under the same name",
        "overrides set - --canary n2": "affects no LUN",
    }.items():
        assert reason in site.run(line, 1, stdin=DEVICE.replace("PURE", "NETAPP"))
    site.cluster.stop("n2", "agent")
    site.wait(20)
    assert "is unreachable" in site.run(CHANGE, 1)
    assert site.get("/v1/history") == history


def test_a_node_whose_reports_cannot_show_the_change_is_no_canary(site):
    site.run("node maintenance n2 on")
    assert "is in maintenance" in site.run(CHANGE, 1)
    site.cluster.stop("n2", "agent")
    site.start("n2", mode="monitor")
    assert "is in monitor mode" in site.run(CHANGE, 1)


def test_a_canary_that_never_confirms_its_report_leaves_the_trial_undecided(site, monkeypatch):
    monkeypatch.setattr("agent.host.health.link_ages.LinkAgeTracker.read_requests", lambda *_: False)
    assert "n2 has not confirmed its report" in site.run(CHANGE, 1).partition("undecided")[2]


def test_a_change_that_spoils_the_path_groups_is_reverted(site):
    luns = site.cluster.directory / "n2/luns.toml"
    luns.write_text(luns.read_text().replace("[[lun.path]]\n", "[[lun.path]]\nprio = 10\n", 1))
    site.run("overrides set -", stdin="overrides {\n path_grouping_policy group_by_prio\n}\n")
    site.wait(20)
    output = site.run("overrides set - --canary n2", 1, stdin="overrides {\n path_grouping_policy multibus\n}\n")
    assert "mixed-path-group" in output and "n2 recovered" in output


def test_a_continue_and_an_abort_in_conflict_can_be_aborted(site):
    site.open_trial(CHANGE)
    site.cluster.stop("n1", "agent")
    site.run("config rollout --continue", on="n2")
    site.cluster.stop("n2", "agent")
    site.start("n1")
    site.run("config rollout --abort")
    site.start("n2")
    print(
        site.run("config rollout", 1),
        site.run("config history --limit 3"),
        site.run("status"),
        site.cluster.run("conflicts", check=False).stdout,
    )
    history = site.run("config history")
    assert all(f"trial {event}\n" in history for event in ("started on n2", "continued", "aborted"))
    assert "No version applies" in site.cluster.run("conflicts", check=False).stdout
    assert "the trial has a conflict" in site.run("config rollout", 1)
    site.run("config rollout --abort --wait")
    assert TRIED not in site.files("n1") + site.files("n2")


def test_a_conflict_between_ended_trials_holds_no_node(site):
    site.cluster.stop("n2", "agent")
    site.open_trial("lun set vm-01 no-path-retry=88 --canary n1")
    site.run("config rollout --abort")
    site.cluster.stop("n1", "agent")
    site.start("n2")
    assert "continued trial" in site.run("lun set vm-02 no-path-retry=77 --canary n2 --soak 1", 1, on="n2")
    site.start("n1")
    output, files = site.run("conflicts", 4), site.files("n1")
    assert "no node is held" in output and "--abort" not in output
    assert SchemaCheck().response("GET", "/v1/conflicts", site.get("/v1/conflicts")) == []
    site.run("resolve trial --take 1")
    site.wait(10)
    site.run("conflicts")
    assert TRIED in files and site.files("n1") == site.files("n2") == files


def test_a_postponed_removal_blocks_only_its_own_trial(site):
    site.san.mounts["vm-01"] = "n2"
    site.san.write()
    site.wait(15)
    assert "prune-deferred" in site.run("lun set vm-01 disable=1 --canary n2 --soak 1", 1).partition("undecided")[2]
    assert "vm-01" in site.files("n1")
    assert "prune-deferred" in site.run("config rollout --continue --wait")
    site.run("defaults set polling-interval=4 --canary n2 --soak 1")
    (site.cluster.directory / "n2/etc/conf.d/99-local.conf").write_text("defaults {\n verbosity 2\n}\n")
    assert "prune-deferred" not in site.run("defaults set verbosity=3 --canary n2", 1)


def test_an_option_for_new_maps_passes_only_with_a_new_map(site):
    assert "max-sectors-kb" in site.run("lun set vm-01 max-sectors-kb=64 --canary n2 --soak 1", 1).partition("undecided")[2]
    site.run("config rollout --abort")
    site.run("lun rm vm-01")
    site.wait(30)
    site.run(f"lun add {site.san.wwids['vm-01']} max-sectors-kb=64 --canary n2 --soak 1")


def test_an_abort_names_the_sessions_that_remain_on_the_canary(site):
    site.open_trial("storage add iscsi nas target=iqn.2001-05.com.example:b portals=127.0.0.1 login=yes --canary n2")
    output = site.run("config rollout --abort")
    assert "remain on n2\n" in output and "--logout" in output


def test_a_default_that_the_arrays_ignore_cannot_be_tried(site):
    device = 'devices {\n device {\n vendor "PURE"\n product "FlashArray"\n path_checker tur\n }\n}\n'
    (site.cluster.directory / "array.conf").write_text(device)
    site.run(f"overrides set {site.cluster.directory}/array.conf")
    site.wait(10)
    assert "affects no LUN" in site.run("defaults set path-checker=directio --canary n2 --soak 1", 1)


def test_a_rejected_checker_leads_from_the_dry_run_to_the_revert(site):
    for node in ("n1", "n2"):
        luns = site.cluster.directory / node / "luns.toml"
        luns.write_text(luns.read_text().replace("[[lun]]\n", '[[lun]]\nrejected_checkers = "directio"\n'))
    change = "defaults set path-checker=directio detect-checker=no"
    assert "with --canary NODE" in site.run(f"{change} --dry-run")
    assert "--canary" not in site.run("defaults set failback=manual --dry-run") + site.run(change)
    site.wait(60)
    assert "rolled back on n1, n2" in site.run("config history --limit 1")
    [error] = site.get("/v1/nodes/n2")["apply"]["errors"]
    site.run(error["hint"].split("`")[1].removeprefix("pathmesh "))
    site.run("config rollout --wait")
    assert [edit["state"] for edit in site.get("/v1/history")["edits"][:2]] == ["applied", "superseded"]


def test_only_a_new_map_shows_another_hardware_handler(site):
    site.cluster.run("audit", check=False)
    for handler, is_new in (("1 rdac", True), ("1 alua", False)):
        device = f'devices {{\n device {{\n vendor "PURE"\n product "FlashArray"\n hardware_handler "{handler}"\n }}\n}}\n'
        assert ("effect of hardware_handler" in site.run("overrides set - --canary n2 --dry-run", stdin=device)) is is_new


@pytest.mark.parametrize(("site", "status"), [("fc", 0), ("iscsi", 1)], indirect=["site"])
def test_timeouts_that_iscsi_ignores_cannot_be_tried_on_it(site, status):
    for setting in ("dev-loss-tmo=300", "eh-deadline=10", "fast-io-fail-tmo=off"):
        assert ("iSCSI ignores" in site.run(f"defaults set {setting} --canary n2 --dry-run", status)) == bool(status)
    assert ("iSCSI ignores" in site.run("overrides set - --canary n2 --dry-run", status, stdin=DEVICE.replace("10", "off"))) == bool(status)
    assert "iSCSI ignores" not in site.run("overrides set - --canary n2 --dry-run", stdin=DEVICE)


@pytest.mark.parametrize("site", ["iscsi"], indirect=True)
def test_an_iscsi_canary_cannot_vouch_for_a_timeout_on_fibre_channel(site):
    larger_change = "defaults set eh-deadline=10 no-path-retry=77 --canary n2 --soak 1"
    output = site.run(f"{larger_change} --dry-run")
    assert "iSCSI ignores this change of eh_deadline" in output and "end the trial yourself" not in output
    (site.cluster.directory / "n1/luns.toml").write_text(SimulatedSan(site.cluster.directory, 2, 2).lun_file("n1"))
    site.wait(30)
    assert "would show nothing" in site.run("defaults set eh-deadline=10 --canary n2 --dry-run", 1)
    assert "iSCSI ignores" not in site.run("defaults set eh-deadline=10 --canary n1 --dry-run")
    assert "iSCSI ignores" in site.run(larger_change, 1).partition("undecided")[2]
    assert "eh_deadline" not in site.files("n1")


def test_a_trial_reads_only_the_facts_that_it_uses(site, monkeypatch):
    requested, read = set(), SubjectReader._read

    async def record(subject, is_requested):
        if is_requested:
            requested.add(subject.cell.id)
        await read(subject, is_requested)

    monkeypatch.setattr(SubjectReader, "_read", record)
    for name in ("n1", "n2"):
        site.cluster.stop(name, "agent")
        site.cluster.start(name, "agent")
    site.wait(15)
    requested.clear()
    site.run("defaults set no-path-retry=77 --canary n2 --soak 1")
    assert requested == {"peers", "usable"}
    site.run("audit")
    assert {"boot", "files", "paths"} < requested
