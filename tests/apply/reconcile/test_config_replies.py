"""Applies on a host whose multipathd reports its configuration unbalanced, in another order, or unreadably."""

import pytest

from apply.cells.apply_outcome import ApplyState
from apply.config.model import Lun
from apply.multipathd.control import DaemonControl
from apply.syntax.effective_value import array_settings
from tests.apply.reconcile.restartable_host import IMPATIENT, A, B, RestartableHost, desired

pytestmark = pytest.mark.anyio

DATA = Lun(A, "data", options={"no_path_retry": "9"})


class GarblingHost(RestartableHost):
    """A host whose configuration is unreadable while the overrides have the text `garbles`."""

    garbles = "LOCAL"

    async def ask(self, command):
        reply = await super().ask(command)
        is_garbled = command.startswith("show config") and self.garbles in reply
        return reply.replace("overrides {\n", "overrides {\n\t}\n") if is_garbled else reply


@pytest.fixture
async def host(tmp_path):
    async with GarblingHost(tmp_path / "h").running() as running:
        running.timing = IMPATIENT
        assert (await running.converge(desired(Lun(A, "data")))).state is ApplyState.IN_SYNC
        yield running


def rule(section, line):
    return f"{section} {{\n\tdevice {{\n\t\t{line}\n\t}}\n}}\n"


@pytest.mark.parametrize("section", ["blacklist", "blacklist_exceptions"])
@pytest.mark.parametrize("line", ['vendor "ATA"', 'product "SSD"'])
async def test_a_rule_with_only_a_vendor_or_a_product_applies(host, section, line):
    outcome = await host.converge(desired(DATA, digest="d2", overrides=rule(section, line)))
    assert (outcome.state, outcome.errors) == (ApplyState.IN_SYNC, ())


async def test_an_unreadable_reply_is_reported_and_rolls_nothing_back(host):
    wanted = desired(DATA, digest="d2", overrides=rule("blacklist", 'vendor "LOCAL"'))
    outcome = await host.converge(wanted)
    assert (outcome.state, [error.code for error in outcome.errors]) == (ApplyState.FAILED, ["daemon-garbage"])
    assert (host.reconfigures, host.files()) == (1, {name: file.content for name, file in wanted.rendered.files.items()})
    host.garbles = "nothing"
    assert ((await host.converge(wanted)).state, host.reconfigures) == (ApplyState.IN_SYNC, 0)


async def test_a_lost_map_is_rolled_back_although_the_reply_is_unreadable(host):
    host.attached = frozenset({A})
    files = host.files()
    outcome = await host.converge(desired(DATA, digest="d2", overrides=rule("blacklist", 'vendor "LOCAL|LAB"')))
    assert [error.code for error in outcome.errors] == ["reconfigure-failed"]
    assert (host.files(), await host.names()) == (files, {A: "data"})


async def test_the_snapshot_has_the_device_entries_by_precedence(host):
    host.visible(B, A)
    host.luns.write_text(host.luns.read_text().replace('vendor = "LAB"', 'vendor = "OTHER"', 1))
    sections = (f'device {{\nvendor "{vendor}"\nproduct ".*"\nno_path_retry {retry}\n}}\n' for vendor, retry in (("LAB", 3), (".*", 12)))
    host.paths.main_conf.write_text(f"devices {{\n{''.join(sections)}}}\n")
    await host.read_files()
    assert await host.client.ask('show maps raw format "%Q"') == "12 chk\n"
    snapshot = await DaemonControl(host.client, IMPATIENT).read()
    assert array_settings(snapshot.config, "LAB", "SAN")["no_path_retry"] == "12"
