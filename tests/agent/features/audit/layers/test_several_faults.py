"""A layer reports all of its worst faults, so that accepting one of them hides no other."""

from ipaddress import ip_interface

import pytest

from agent.features.audit.acceptances.covers import accepting_values
from agent.features.audit.layers.model import combined, fails, not_checked, unreadable
from apply.host.network.routes import Route
from tests.agent.features.audit.layers.layer_host import FSTAB_LINE
from tests.agent.features.audit.layers.network_host import NetworkHost

pytestmark = pytest.mark.anyio


def test_faults_of_several_checks_are_reported_as_the_layers_own():
    doubt, of_rule, other = not_checked("a", "x", "Look"), fails("b", "y", "Fix", "a-code"), fails("c", "z", "Undo")
    assert combined([doubt, of_rule]) == of_rule
    assert combined([doubt, of_rule, other]) == fails("b c", "y; z", "Fix. Undo")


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
    host.change({"etc/systemd/system/multipathd.service.d/a.conf": "[Unit]\nConditionPathExists=/a"})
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
