"""A layer reports all of its faults and doubts, so that accepting one of them hides no other."""

from ipaddress import ip_interface

import pytest

from agent.features.audit.acceptances.covers import accepting_values
from agent.features.audit.layers.model import combined, fails, not_checked, separated, unreadable
from apply.host.network.routes import Route
from tests.agent.features.audit.layers.boots import FAILED, LOGIN, boot, log_in_at
from tests.agent.features.audit.layers.layer_host import FSTAB_LINE, LOGIN_UNIT, RULES, UNITS
from tests.agent.features.audit.layers.network_host import NetworkHost

pytestmark = pytest.mark.anyio


def test_faults_of_several_checks_are_reported_as_the_layers_own():
    doubt, of_rule, other = not_checked("a", "x", "Look"), fails("b", "y", "Fix", "a-code"), fails("c", "z", "Undo")
    assert separated(combined([doubt, of_rule])) == (of_rule, doubt)
    assert separated(combined([combined([doubt, of_rule]), other])) == (fails("b c", "y; z", "Fix. Undo"), doubt)


def test_an_unreadable_fact_cannot_be_accepted_together_with_a_doubt():
    assert combined([not_checked("a", "x", "Look"), unreadable("y")]).is_unreadable


async def test_an_interface_reports_all_doubts(tmp_path):
    host = NetworkHost(tmp_path, "ifupdown2")
    host.edit_answers('"bridge-ports":"eth2"', '"bridge-ports":"eth2 eth9","vrf":"storage"')
    assert (await host.layers())["br0"].verdict.faults == "unevaluated further-port"


async def test_another_prefix_hides_no_lost_route(tmp_path):
    host = NetworkHost(tmp_path, "ifupdown2")
    host.set_address("10.0.1.11", address=ip_interface("10.0.1.11/25"))
    assert await host.verdict() == "10.0.1.11"
    host.routes["10.0.1.11"] = Route("eth1", "10.0.1.2")
    assert await host.verdict() == "10.0.1.11 10.9.0.10"


async def accept_everything(host):
    outcomes, _ = await host.outcomes()
    items = [(outcome.check.code, item.warning, item.places) for outcome in outcomes for item in outcome.acceptable]
    stored = accepting_values(items, "intended", {})
    assert stored and await open_faults(host, stored) == set()
    return stored


async def open_faults(host, stored):
    outcomes, _ = await host.outcomes(stored)
    warnings = [item.warning for outcome in outcomes for item in outcome.acceptable if item.acceptance is None]
    return {token for warning in warnings for token in warning.faults.split()}


DROP_IN = "etc/systemd/system/srv-data.mount.d/a.conf"


@pytest.mark.parametrize(
    "first", [{DROP_IN: "[Unit]\nConditionPathExists=/a"}, {"etc/fstab": FSTAB_LINE.replace("ext4", "xfs")}], ids=["a doubt", "a fault"]
)
async def test_what_was_accepted_for_a_mount_hides_no_missing_requirement(host, first):
    host.change(first)
    stored = await accept_everything(host)
    host.change({DROP_IN.replace("a.conf", "b.conf"): "[Unit]\nRequires=dev-absent.device"})
    assert "requirement-missing" in await open_faults(host, stored)


async def test_an_accepted_doubt_about_a_service_hides_no_missing_program(host):
    host.change({"etc/systemd/system/multipathd.service.d/a.conf": "[Unit]\nConditionHost=a"})
    stored = await accept_everything(host)
    host.change({"usr/sbin/multipathd": None})
    assert await open_faults(host, stored) == {"program-missing"}


async def test_an_accepted_fault_of_a_record_hides_no_other(host):
    host.record(1, "automatic", "node.session.scan = manual")
    stored = await accept_everything(host)
    host.record(1, "automatic", "node.session.scan = manual", "node.conn[0].timeo.login_timeout = 0")
    assert len(await open_faults(host, stored)) == 2


async def test_an_accepted_doubt_about_an_encrypted_volume_hides_no_missing_key(host):
    host.device(3, "secret", "CRYPT-LUKS2-1-secret", "dm-0")
    host.enable("remote-cryptsetup.target")
    host.change({"etc/crypttab": "secret /dev/mapper/data /etc/key luks,_netdev", "etc/key": "x"})
    host.change({"etc/systemd/system/systemd-cryptsetup@secret.service.d/a.conf": "[Unit]\nConditionPathExists=/a"})
    host.use("dm-3", FSTAB_LINE.replace("mapper/data", "mapper/secret"))
    stored = await accept_everything(host)
    host.change({"etc/key": None})
    assert await open_faults(host, stored) == {"file-missing"}


@pytest.mark.parametrize(
    ("later", "expected"), [("errors=remount_ro", {"option-errors"}), ("nombcach,key=secret", {"option-nombcach", "option-key"})]
)
async def test_an_accepted_mount_option_covers_no_other(host, later, expected):
    host.change({"etc/fstab": FSTAB_LINE.replace("_netdev", "_netdev,nombcach")})
    stored = await accept_everything(host)
    host.change({"etc/fstab": FSTAB_LINE.replace("_netdev", f"_netdev,{later}")})
    assert await open_faults(host, stored) == expected


async def test_an_accepted_fault_stays_accepted_and_hides_no_doubt(host):
    line = FSTAB_LINE.replace("_netdev", "_netdev,x-systemd.requires=/dev/absent")
    host.change({"etc/fstab": line})
    stored = await accept_everything(host)
    host.change({"etc/fstab": line.replace("_netdev", "_netdev,nobarier")})
    assert await open_faults(host, stored) == {"option-nobarier"}
    report = await host.report(stored)
    assert report["strict"]["not_checked"] and not report["summary"]["warning"]
    rows = [(row["result"], row["accepted"]) for row in report["layers"][0]["layers"] if row["kind"] == "mount"]
    assert rows == [("does-not-return", True), ("not-checked", False)]
    await accept_everything(host)


async def test_an_accepted_fault_of_a_record_hides_no_failed_login(host, monkeypatch):
    host.record(2, "automatic", "node.session.scan = manual")
    stored = await accept_everything(host)
    log_in_at(host, boot(host, monkeypatch, {LOGIN: FAILED}), 18, 90)
    assert await open_faults(host, stored) == {"failed-at-last-boot"}


async def test_an_accepted_condition_hides_no_failed_start_and_no_other_command(host, monkeypatch):
    host.change({f"etc/systemd/system/{LOGIN}.d/a.conf": "[Unit]\nConditionHost=a"})
    stored = await accept_everything(host)
    host.install({f"{UNITS}/{LOGIN}": LOGIN_UNIT.replace("--loginall=automatic", "--op=show")})
    log_in_at(host, boot(host, monkeypatch, {LOGIN: FAILED}), 90, 90)
    assert await open_faults(host, stored) == {"condition", "failed-at-last-boot", "unknown-commands"}


@pytest.mark.parametrize(
    ("edited", "removed", "expected"),
    [
        ("usr/sbin/multipath", "usr/sbin/dmsetup", "program-missing"),
        (f"{RULES}/60-multipath.rules", f"{RULES}/95-dm-notify.rules", "rule-missing"),
    ],
)
async def test_an_accepted_edit_hides_no_missing_file_of_the_same_package(host, monkeypatch, edited, removed, expected):
    boot(host, monkeypatch, {})
    host.change({edited: "edited"})
    (host.root / edited).chmod(0o755)
    stored = await accept_everything(host)
    host.change({removed: None})
    assert await open_faults(host, stored) == {expected}


async def test_faults_of_the_network_hide_no_failed_start_and_no_blocked_module(tmp_path):
    host = NetworkHost(tmp_path, "ifupdown2")
    host.change({"etc/modprobe.d/a.conf": "blacklist 8021q"})
    host.set_mtu("bond0.5", 1400)
    host.set_address("10.0.1.11", address=ip_interface("10.0.1.11/25"), created=90)
    host.reboot()
    host.runs = {"networking.service": FAILED}
    layers = await host.layers()
    assert [part.faults for part in separated(layers["10.0.1.11"].verdict)] == ["other-prefix", "failed-at-last-boot"]
    assert [part.faults for part in separated(layers["bond0.5"].verdict)] == ["other-mtu", "module-blocked"]
