"""Only a success of systemd is evidence. The runs are those of systemd 257 on a host whose boot ended after 30 seconds."""

import os
from pathlib import Path

import pytest

from agent.features.audit.facts import layers as layer_readers
from apply.host.run_command import ProgramOutput
from apply.volumes.boot.last_boot import LastBoot, with_runs
from apply.volumes.boot.tools import Tools
from apply.volumes.boot.unit_runs import Run, read_runs
from apply.volumes.boot.units import GeneratedUnits, Units
from tests.agent.features.audit.layers.boots import DEVICE, FAILED, LOGIN, MOUNT, boot, log_in_at
from tests.agent.features.audit.layers.layer_host import FSTAB_LINE, LOGIN_UNIT, UNITS
from tests.agent.features.audit.layers.network_host import NetworkHost

pytestmark = pytest.mark.anyio

RESET = FAILED._replace(state="inactive")
NEVER_RAN = Run("inactive", tried=17, began=17.1, ended=19)
MOUNTED = Run("active", tried=24, began=24.1, activated=25)
BY_HAND = Run("active", began=90, activated=90)
WAITED_IN_VAIN = Run("active", tried=17, began=90, activated=90)
CAME_LATE = Run("active", tried=17, began=67, activated=67)
"""The device of a boot that ended after 80 seconds."""


@pytest.mark.parametrize(
    ("run", "logins", "expected"),
    [
        (FAILED, (90, 90), "service?"),
        (RESET, (90, 90), "service?"),
        (NEVER_RAN, (90, 90), "service?"),  # ExecStartPre has failed
        (NEVER_RAN, (5, 90), "service?"),  # the initramfs has made one session
        (Run(), (90, 90), "service?"),  # a dependency has failed
        (FAILED, (18, 18), ""),  # another portal is dead
        (FAILED, (5, 18), ""),
        (RESET, (18, 90), "iscsi-session?"),
        (FAILED, (18, 28), "iscsi-session?"),  # by hand, while the boot was waiting for something else
        (FAILED._replace(tried=500, began=500, ended=502), (18, 18), ""),  # an upgrade has started it again
        (FAILED._replace(tried=500, began=500, ended=502), (18, 90), "iscsi-session?"),
        (Run("active", tried=500, began=500, activated=501, ended=19), (90, 90), ""),
        (Run(tried=17), (90, 90), ""),  # the boot had no records
        (Run("active", tried=17, began=17, activated=19, main_status=8), (18, 90), "iscsi-session?"),  # the unit ignores the status
        (Run("active", tried=17, began=17, activated=19, main_status=21), (90, 90), ""),
    ],
)
async def test_a_login_service_proves_the_sessions_that_it_made(host, monkeypatch, run, logins, expected):
    log_in_at(host, boot(host, monkeypatch, {LOGIN: run}), *logins)
    assert await host.faults() == expected


async def test_a_disk_dates_its_session(host, monkeypatch):
    log_in_at(host, boot(host, monkeypatch, {LOGIN: FAILED}), 900, 18)
    host.udev("8:0", "I:19500000")
    assert await host.faults() == ""


@pytest.mark.parametrize(("first", "expected"), [(18, ""), (90, "service?")])
async def test_a_newer_record_passes_if_the_service_has_made_another_session(host, monkeypatch, first, expected):
    log_in_at(host, boot(host, monkeypatch, {LOGIN: FAILED}), first, 90)
    host.record(2, "automatic")
    assert await host.faults() == expected


@pytest.mark.parametrize(
    ("lines", "run", "expected"),
    [
        ("", RESET, "service?"),
        ("", RESET._replace(main_status=0), ""),
        ("", NEVER_RAN, "service?"),
        ("SuccessExitStatus=15 19", RESET, ""),
        ("ExecStart=-/usr/sbin/multipathd", RESET, ""),
        ("RemainAfterExit=true", RESET._replace(main_status=0), "service?"),
        ("", RESET._replace(activated=17.2), "service?"),  # it has ended during the boot
        ("", RESET._replace(activated=17.2, ended=900), ""),
        ("", Run("failed", tried=17), "service?"),
    ],
)
async def test_reset_failed_does_not_hide_the_failure_of_a_service(host, monkeypatch, lines, run, expected):
    host.install({f"{UNITS}/iscsid.service": f"[Service]\n{lines}"})
    boot(host, monkeypatch, {"iscsid.service": run})
    assert await host.faults() == expected


@pytest.mark.parametrize(
    ("runs", "is_edited", "expected"),
    [
        ({MOUNT: MOUNTED}, False, ""),
        ({MOUNT: MOUNTED._replace(began=95, activated=95, ended=90)}, False, ""),  # unmounted, and mounted again by hand
        ({MOUNT: MOUNTED._replace(began=90, activated=90, ended=24.5)}, True, "mount?"),  # the mount has failed
        ({MOUNT: Run("inactive", tried=90, began=90, ended=99)}, False, "mount?"),
        ({MOUNT: Run("active", tried=90, began=90, activated=91, ended=24.5)}, False, ""),
        ({MOUNT: BY_HAND}, False, "mount?"),
        ({MOUNT: BY_HAND}, True, ""),  # a new entry
        ({MOUNT: BY_HAND, DEVICE: WAITED_IN_VAIN}, True, "mount?"),
        ({MOUNT: BY_HAND, "check.service": RESET}, True, "mount?"),
        ({MOUNT: Run("active", began=2, activated=2)}, False, ""),  # by the initramfs
    ],
)
async def test_a_mount_by_hand_proves_nothing(host, monkeypatch, runs, is_edited, expected):
    line = FSTAB_LINE.replace("_netdev", "_netdev,x-systemd.requires=check.service")
    host.install({f"{UNITS}/check.service": "[Unit]"})
    host.change({"etc/fstab": line})
    boot(host, monkeypatch, runs)
    if is_edited:
        host.change({"etc/fstab": f"{line}\n# more"})
    assert await host.faults() == expected


async def test_a_mount_is_not_blamed_for_the_failure_of_its_check(host, monkeypatch):
    host.install({f"{UNITS}/check.service": "[Unit]"})
    host.change({"etc/fstab": FSTAB_LINE.replace("_netdev", "_netdev,x-systemd.requires=check.service")})
    boot(host, monkeypatch, {MOUNT: Run("inactive", tried=90, began=90, activated=90, ended=91), "check.service": FAILED})
    assert "the last start of check.service failed" in str(await host.reasons())


REMOUNTED = MOUNTED._replace(began=95, activated=95, ended=90)


@pytest.mark.parametrize(
    ("option", "mount", "target", "expected"),
    [
        ("", REMOUNTED, Run(), "mount?"),
        ("", REMOUNTED._replace(state="inactive", ended=99), Run(), "mount?"),
        ("", REMOUNTED, Run("active", activated=100), "mount?"),  # after the emergency shell
        ("", REMOUNTED, Run(activated=2, ended=3), "mount?"),  # only in the initramfs
        ("", REMOUNTED, Run("active", activated=26), ""),
        ("", REMOUNTED, Run("active", activated=100, ended=100), ""),  # an admin has restarted the target
        ("", MOUNTED, Run(), ""),  # another mount has failed
        ("", REMOUNTED._replace(tried=60), Run("active", activated=26), ""),  # a newer entry
        (",nofail", REMOUNTED, Run(), ""),
    ],
)
async def test_the_target_shows_whether_the_boot_had_made_a_mount(host, monkeypatch, option, mount, target, expected):
    host.change({"etc/fstab": FSTAB_LINE.replace("_netdev", f"_netdev{option}")})
    boot(host, monkeypatch, {MOUNT: mount, "remote-fs.target": target})
    assert await host.faults() == expected


async def test_a_unit_that_the_boot_did_not_have_to_start_passes(host, monkeypatch):
    host.change({"etc/fstab": FSTAB_LINE.replace("_netdev", "_netdev,x-systemd.automount,x-systemd.device-timeout=5")})
    boot(host, monkeypatch, {MOUNT: BY_HAND, LOGIN: Run()})
    host.change({f"etc/systemd/system/multi-user.target.wants/{LOGIN}": Path(UNITS, LOGIN)})
    assert await host.faults() == ""


@pytest.mark.parametrize(
    ("option", "run", "expected"),
    [("", MOUNTED, ""), ("", RESET, "luks?"), ("", Run(), "luks?"), (",x-systemd.device-timeout=5", None, "luks?")],
)
async def test_a_volume_that_was_opened_by_hand_proves_nothing(host, monkeypatch, option, run, expected):
    host.device(3, "secret", "CRYPT-LUKS2-1-secret", "dm-0")
    host.enable("remote-cryptsetup.target")
    host.change({"etc/crypttab": f"secret /dev/mapper/data /etc/key luks,_netdev{option}", "etc/key": "x"})
    host.use("dm-3", FSTAB_LINE.replace("mapper/data", "mapper/secret"))
    boot(host, monkeypatch, {"systemd-cryptsetup@secret.service": run} if run else {})
    assert await host.faults() == expected


@pytest.mark.parametrize(
    ("timeout", "runs", "is_edited", "expected"),
    [
        ("30", {}, True, ""),
        ("1min", {}, True, ""),
        ("0", {}, True, ""),
        ("29s", {}, True, "mount?"),
        ("500ms", {}, True, "mount?"),
        ("5", {MOUNT: MOUNTED}, False, ""),
        ("5", {MOUNT: MOUNTED, DEVICE: Run("active", tried=17, activated=21)}, True, ""),
        ("5", {MOUNT: MOUNTED, DEVICE: Run("active", tried=17, activated=23)}, True, "mount?"),
        ("5", {MOUNT: MOUNTED, DEVICE: Run("active", activated=3)}, True, ""),
        ("5", {MOUNT: BY_HAND, DEVICE: Run("active", activated=3)}, True, "mount?"),
        ("5", {MOUNT: Run("active", tried=90, began=90, activated=91), DEVICE: WAITED_IN_VAIN}, False, "mount?"),
    ],
)
async def test_a_short_device_timeout_is_proven_only_by_a_boot_that_met_it(host, monkeypatch, timeout, runs, is_edited, expected):
    line = FSTAB_LINE.replace("_netdev", f"_netdev,x-systemd.device-timeout={timeout}")
    host.change({"etc/fstab": line})
    boot(host, monkeypatch, runs)
    if is_edited:
        host.change({"etc/fstab": f"{line}\n# more"})
    assert await host.faults() == expected


@pytest.mark.parametrize(
    ("timeout", "mount", "device", "expected"),
    [
        ("", BY_HAND, CAME_LATE, "mount?"),
        ("", BY_HAND._replace(began=70, activated=70), CAME_LATE, "mount?"),  # in the emergency shell
        ("", BY_HAND, Run("active", tried=100, activated=400), "mount?"),  # a second start has waited in vain too
        ("", BY_HAND, CAME_LATE._replace(activated=21), ""),  # the entry has a new mount point
        ("40", BY_HAND, CAME_LATE, "mount?"),
        ("40", Run("active", tried=90, began=90, activated=91), CAME_LATE, "mount?"),
        ("60", Run("active", tried=90, began=90, activated=91), CAME_LATE, ""),
        ("40", Run("active", tried=95, began=95, activated=96), WAITED_IN_VAIN, ""),  # the array was down
        ("40", Run("active", tried=67, began=67, activated=68), CAME_LATE, "mount?"),  # the timeout is new
    ],
)
async def test_a_device_can_come_too_late_although_the_boot_has_not_ended(host, monkeypatch, timeout, mount, device, expected):
    boot(host, monkeypatch, {MOUNT: mount, DEVICE: device}, seconds=80)
    host.change({"etc/fstab": FSTAB_LINE.replace("_netdev", f"_netdev,x-systemd.device-timeout={timeout}" if timeout else "_netdev")})
    assert await host.faults() == expected


@pytest.mark.parametrize(
    ("option", "run", "expected"),
    [
        ("1ms", MOUNTED, "mount?"),
        ("5", BY_HAND, "mount?"),
        ("5", Run("active", began=2, activated=2), "mount?"),
        ("5,x-systemd.automount", Run(), "mount?"),
        ("5", MOUNTED, ""),
        ("30", BY_HAND, ""),
        ("0", BY_HAND, ""),
    ],
)
async def test_a_short_mount_timeout_is_proven_only_by_a_start_that_met_it(host, monkeypatch, option, run, expected):
    boot(host, monkeypatch, {MOUNT: run})
    host.change({"etc/fstab": FSTAB_LINE.replace("_netdev", f"_netdev,x-systemd.mount-timeout={option}")})
    assert await host.faults() == expected


@pytest.mark.parametrize(
    ("text", "expected"),
    [("[Service]\nTimeoutStartSec=2", "service?"), ("[Unit]\nJobTimeoutSec=2", "service?"), ("[Service]\nTimeoutSec=5min", "")],
)
async def test_a_new_short_timeout_of_a_service_needs_a_start(host, monkeypatch, text, expected):
    boot(host, monkeypatch, {})
    host.change({f"etc/systemd/system/{LOGIN}.d/time.conf": text})
    assert await host.faults() == expected


def start_and_reload(host, last, unit, *, started, reloaded):
    for name, uptime in ((f"run/systemd/units/invocation:{unit}", started), ("run/systemd/generator", reloaded)):
        host.change({name: ""})
        os.utime(host.root / name, (0, last.started + uptime))


@pytest.mark.parametrize(
    ("tried", "reloaded", "expected"),
    [
        (500, 400, ""),
        (500, 600, "mount?"),  # the start has used the old unit
        (0, 400, "mount?"),  # a restart has left the mark, but could not unmount what an admin had mounted
        (300, 400, "mount?"),
    ],
)
async def test_a_start_proves_an_edited_entry_only_after_a_reload(host, monkeypatch, tried, reloaded, expected):
    last = boot(host, monkeypatch, {MOUNT: Run("active", tried=tried, began=tried or 90, activated=tried or 90)})
    host.change({"etc/fstab": FSTAB_LINE.replace("_netdev", "_netdev,nobarier")})
    start_and_reload(host, last, MOUNT, started=500, reloaded=reloaded)
    assert await host.faults() == expected


@pytest.mark.parametrize(("is_linked_later", "expected"), [(False, ""), (True, "service?")])
async def test_a_reload_casts_no_doubt_on_a_file_that_the_boot_has_loaded(host, monkeypatch, is_linked_later, expected):
    drop_in = f"etc/systemd/system/{LOGIN}.d/if.conf"
    host.install({"srv/if.conf" if is_linked_later else drop_in: "[Unit]\nConditionPathExists=/etc"})
    last = boot(host, monkeypatch, {})
    if is_linked_later:
        host.change({drop_in: Path("srv/if.conf")})
    start_and_reload(host, last, LOGIN, started=17, reloaded=600)
    assert await host.faults() == expected


@pytest.mark.parametrize(("systemd_started", "expected"), [(10, ""), (0, "service?")])
async def test_a_unit_that_was_written_before_systemd_started_needs_no_reload(host, monkeypatch, systemd_started, expected):
    last = boot(host, monkeypatch, {}, systemd_started=systemd_started)
    host.change({f"etc/systemd/system/{LOGIN}.d/if.conf": "[Unit]\nConditionPathExists=/etc"})
    start_and_reload(host, last, LOGIN, started=17, reloaded=600)
    assert await host.faults() == expected


@pytest.mark.parametrize("name", ["etc/udev/rules.d/60-multipath.rules", "usr/lib/udev/rules.d/60-multipath.rules"])
@pytest.mark.parametrize(("systemd_started", "expected"), [(3600, ""), (0, "software?")])
async def test_a_file_that_the_initramfs_has_written_is_no_edit(host, monkeypatch, name, systemd_started, expected):
    boot(host, monkeypatch, {}, systemd_started=systemd_started)
    host.change({name: "# other rules"})
    assert await host.faults() == expected


async def test_an_unusual_option_is_proven_by_a_mount_of_the_same_entry(host, monkeypatch):
    line = FSTAB_LINE.replace("_netdev", "_netdev,max_batch_time=15000")
    host.change({"etc/fstab": line})
    boot(host, monkeypatch, {MOUNT: MOUNTED._replace(began=95, activated=95, ended=90)})
    assert await host.faults() == "mount?"
    boot(host, monkeypatch, {MOUNT: MOUNTED})
    assert await host.faults() == ""
    host.change({"etc/fstab": line.replace("15000", "x")})
    assert await host.faults() == "mount?"


@pytest.mark.parametrize(
    ("run", "is_proven"),
    [
        (Run(), False),
        (Run("inactive", tried=500, began=500.1, activated=501, ended=800), True),  # it has been idle since
        (Run("failed", tried=500, began=500.1, ended=501), False),
        (Run("inactive", tried=500, began=600, activated=600, ended=800), False),  # by hand
    ],
)
async def test_an_access_after_the_reboot_proves_the_option_of_an_automount(host, monkeypatch, run, is_proven):
    host.use("", FSTAB_LINE.replace("_netdev", "_netdev,x-systemd.automount,x-systemd.idle-timeout=300,max_batch_time=15000"))
    boot(host, monkeypatch, {MOUNT: run})
    facts = await layer_readers.LayerReader(host.audit_host()).read(True)
    steps = [verdict.cure for verdict in facts.verdicts if "option-max_batch_time" in verdict.faults]
    assert ["open its directory" in step for step in steps] == ([] if is_proven else [True])


async def test_only_a_login_service_gets_a_command_that_starts_it(host, monkeypatch):
    log_in_at(host, boot(host, monkeypatch, {LOGIN: FAILED, "multipathd.service": FAILED, MOUNT: FAILED}), 90, 90)
    facts = await layer_readers.LayerReader(host.audit_host()).read(True)
    doubts = [verdict for verdict in facts.verdicts if verdict.faults == "failed-at-last-boot"]
    assert len(doubts) == 3 and not any("restart" in verdict.cure for verdict in doubts)
    assert [LOGIN in verdict.cure for verdict in doubts if "systemctl start" in verdict.cure] == [True]


async def test_nothing_passes_without_an_answer_of_systemd(host, monkeypatch):
    boot(host, monkeypatch, {}, unread_runs="systemctl fails")
    assert await host.faults() == "mount? service?"


@pytest.mark.parametrize(
    ("created", "others", "is_edited", "expected"),
    [(18, 18, False, ""), (5, 18, False, ""), (90, 18, False, "10.0.1.11?"), (90, 18, True, ""), (90, 5, True, "10.0.1.11?")],
)
async def test_a_network_service_that_failed_proves_the_addresses_that_it_set(tmp_path, created, others, is_edited, expected):
    host = NetworkHost(tmp_path, "ifupdown")
    if not is_edited:
        host.reboot()
    host.runs = {"networking.service": RESET}
    for address in host.addresses:
        host.set_address(address, created=created if address == "10.0.1.11" else others)
    assert await host.verdict() == expected


class Systemctl:
    def __init__(self, status, answer):
        self.output, self.asked = ProgramOutput(status, answer, ""), []

    def sibling(self):
        return self

    async def run(self, *argv, seconds, directory=None):
        self.asked.append(argv[argv.index("--") + 1 :])
        return self.output


async def test_systemd_is_asked_again_only_after_a_start_or_stop(host):
    times = "InactiveExitTimestampMonotonic=17100000\nInactiveEnterTimestampMonotonic=19000000\nConditionTimestampMonotonic=17000000"
    main = "ExecMainStartTimestampMonotonic=17050000\nExecMainStatus=19"
    systemctl = Systemctl(0, f"{main}\nId={LOGIN}\nActiveState=failed\n{times}\n\nId=a\nActiveState=inactive\n")
    host.install({f"{UNITS}/{LOGIN}": LOGIN_UNIT})
    generated = GeneratedUnits({MOUNT: "[Mount]\nWhat=/dev/mapper/data"}, {"remote-fs.target": [MOUNT]})
    tools, units = Tools(host.root, systemctl), Units(host.root, generated)
    for started in ("timer.service", "other.service", MOUNT, LOGIN):
        host.change({f"run/systemd/units/invocation:{started}": ""})
        tools.begin(requested=False)
        assert await read_runs(host.root, tools, units, 30) == {LOGIN: FAILED, "a": Run()}
    assert [(LOGIN in names, MOUNT in names, DEVICE in names) for names in systemctl.asked] == [(True,) * 3] * 2 + [(False, True, True)]
    assert "remote-fs.target" in systemctl.asked[0]


@pytest.mark.parametrize(("status", "answer"), [(1, "Id=a\nActiveState=inactive"), (0, ""), (0, "nonsense")])
async def test_a_failure_of_systemctl_is_no_success(host, status, answer):
    last = await with_runs(LastBoot(Path("/"), 0, 30, True), Tools(host.root, Systemctl(status, answer)), Units(host.root))
    assert last.unread_runs and not last.runs


@pytest.mark.parametrize(
    ("name", "text", "expected"),
    [
        (f"etc/systemd/system/{LOGIN}.d/wait.conf", "[Service]\nExecStartPre=/usr/sbin/lvm", "service?"),
        (f"usr/local/lib/systemd/system/{LOGIN}.d/wait.conf", "[Service]\nExecStartPre=/usr/sbin/lvm", "service?"),
        (f"{UNITS}/{LOGIN}.d/wait.conf", "[Service]\nExecStartPre=/usr/sbin/lvm", ""),
        ("opt/wait", "another program", "service?"),
        ("etc/udev/rules.d/60-multipath.rules", "# other rules", "software?"),
    ],
)
async def test_an_old_mtime_marks_a_package_only_outside_of_the_admins_directories(host, monkeypatch, name, text, expected):
    host.install({"opt/wait": "program", f"{UNITS}/{LOGIN}": f"{LOGIN_UNIT}\nExecStartPre=/opt/wait"})
    boot(host, monkeypatch, {})
    host.install({name: text})
    assert await host.faults() == expected


async def test_a_new_link_to_an_old_drop_in_is_an_edit(host, monkeypatch):
    host.install({"srv/wait.conf": "[Service]\nExecStartPre=/usr/sbin/lvm"})
    boot(host, monkeypatch, {})
    host.change({f"etc/systemd/system/{LOGIN}.d/wait.conf": Path("srv/wait.conf")})
    assert await host.faults() == "service?"


async def test_a_later_start_proves_an_edited_program(host, monkeypatch):
    host.install({f"{UNITS}/{LOGIN}": f"{LOGIN_UNIT}\nExecStartPre=/opt/wait"})
    last = boot(host, monkeypatch, {})
    mark = f"run/systemd/units/invocation:{LOGIN}"
    host.install({"opt/wait": "program", mark: ""})
    os.utime(host.root / mark, (0, last.started + 90))
    assert await host.faults() == ""
