"""A blacklist rule in the host's own file that multipathd has not read yet."""

import pytest

from apply.cells.apply_outcome import ApplyState
from apply.config.model import Lun
from tests.apply.reconcile.restartable_host import IMPATIENT, A, B, RestartableHost, desired

pytestmark = pytest.mark.anyio

BY_VENDOR = 'blacklist {\ndevice {\nvendor "LAB"\n}\n}\n'
CHANGE = desired(Lun(A, "data"), digest="d2", polling_interval="7")


@pytest.fixture
async def host(tmp_path):
    async with RestartableHost(tmp_path / "h").running() as running:
        running.timing = IMPATIENT
        running.paths.wwids.write_text(f"/{B}/\n")
        await running.converge(desired(Lun(A, "data")))
        assert (await running.names()).keys() == {A, B}
        yield running


@pytest.mark.parametrize("rule", [BY_VENDOR, 'blacklist {\ndevnode "^sd"\n}\n'])
async def test_a_rule_that_would_hide_a_configured_map_is_named_and_nothing_is_written(host, rule):
    host.paths.main_conf.write_text(rule)
    [error] = (await host.converge(CHANGE)).errors
    assert (error.code, error.wwid, host.reconfigures) == ("foreign-map-affected", A, 0)
    assert error.message.endswith("multipath.conf, line 2")
    assert [refusal.message for refusal in (await host.agent().preview(CHANGE)).refused] == [error.message]


async def test_an_unmanaged_map_is_protected_while_it_is_in_use(host):
    host.paths.main_conf.write_text(f'blacklist {{\nwwid "{B}"\n}}\n')
    assert not (await host.agent().preview(CHANGE)).refused
    host.used[B] = "mounted on /srv"
    assert ([error.wwid for error in (await host.converge(CHANGE)).errors], host.reconfigures) == ([B], 0)


@pytest.mark.parametrize(
    "text",
    [
        BY_VENDOR + 'blacklist_exceptions {\ndevice {\nproduct "SAN"\n}\n}\n',
        'blacklist {\ndevnode "^sdaa$"\n}\n',
        f'blacklist {{\nwwid "{A}"\n}}\n',
    ],
    ids=["an exception", "one path", "the managed exception"],
)
async def test_a_rule_that_leaves_a_path_delays_nothing(host, text):
    host.paths.main_conf.write_text(text)
    assert (await host.converge(CHANGE)).state is ApplyState.IN_SYNC
