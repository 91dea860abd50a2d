"""The options of an `nvmeof` storage, its feature level, and the checks and the import of its section."""

import pytest

from agent.edits.writer import ExpectedDigests
from apply.cells.audit.facts import facts_cell
from apply.cells.connections import ConnectionFacts
from apply.config.host_facts import NO_HOST_FACTS
from apply.config.importing.read_file import FileFormat, detect_file_format, read_import_file
from apply.config.login_portals import PORTAL_PREFIX
from apply.config.model import build_model
from apply.config.nvme_targets import NvmeTarget, connected_targets, nvme_target_of
from apply.host.kernel.nvme_connections import DISCOVERY_NQN
from apply.options.nvme_boot_entries import remove_entry_command
from apply.options.portals import canonical_approval
from store.errors import UsageError
from store.health.cells import STORAGE, Cell
from store.replica.auth.members import Role
from store.replica.feature_level import LEVEL_KEY, NVMEOF_LEVEL, level_value
from tests.agent.host.storage.nvme_rig import NQN, peer_reports, thin_pool

SECTION = {"type": "nvmeof", "subsysnqn": NQN, "portals": "10.0.2.10:4421, 10.0.1.10,[2001:db8::1]"}
CONNECTED = SECTION | {"connect": "yes"}
SHORTER = "wait-gets-shorter"
PORTALS = ("10.0.1.10:4420", "10.0.2.10:4421", "[2001:db8::1]:4420")


@pytest.mark.parametrize(
    ("options", "wait", "connects"),
    [({}, 120, False), ({"connect": "yes", "fast-io-fail-tmo": "30"}, 30, True), ({"fast-io-fail-tmo": "-1"}, None, False)],
)
def test_the_options_and_their_defaults(options, wait, connects):
    model = build_model({"storage/fabric": SECTION | options}, {})
    assert not model.problems
    assert nvme_target_of(model.storages["fabric"]) == NvmeTarget(NQN, PORTALS, wait, connects)


@pytest.mark.parametrize("name", [DISCOVERY_NQN, "nqn.a$b", "nqn.a%n", "nqn.a,tls", "nqn.a b", "nqn.a\n", "iqn.2001-05.com.example:a"])
def test_a_name_that_is_unsafe_or_has_no_namespaces_is_refused(name):
    model = build_model({"storage/fabric": SECTION | {"subsysnqn": name}}, {})
    assert [problem.code for problem in model.problems] == ["bad-value"]
    assert nvme_target_of(model.storages["fabric"]) is None


@pytest.mark.anyio
async def test_the_type_needs_its_feature_level(memory_cluster):
    writer = memory_cluster("n1")["n1"].writer
    await writer.record({LEVEL_KEY: level_value(NVMEOF_LEVEL - 1)})
    with pytest.raises(UsageError) as refusal:
        await writer.change({"storage/fabric": SECTION}, ExpectedDigests(), dry_run=True)
    assert refusal.value.code == "level-too-low"
    await writer.record({LEVEL_KEY: level_value(NVMEOF_LEVEL)})
    assert "storage/fabric" in (await writer.change({"storage/fabric": SECTION}, ExpectedDigests())).after


async def write(node, section, dry_run=False):
    """Return the warnings of a write, by code."""
    result = await node.writer.change({"storage/fabric": section}, ExpectedDigests(), dry_run=dry_run)
    return {warning.code: warning for warning in result.warnings}


@pytest.fixture
async def cluster(memory_cluster):
    cluster = memory_cluster("n1", "n2")
    await cluster["n1"].writer.record({LEVEL_KEY: level_value(NVMEOF_LEVEL)})
    return cluster


@pytest.mark.anyio
async def test_an_admin_approves_each_pair_that_it_names(cluster):
    def approved():
        return {key.removeprefix(PORTAL_PREFIX) for key in cluster["n1"].engine.replica.registers if key.startswith(PORTAL_PREFIX)}

    await write(cluster["n1"], SECTION)
    assert not approved()
    await write(cluster["n1"], CONNECTED)
    await write(cluster["n1"], CONNECTED | {"subsysnqn": "nqn.other"})
    assert approved() == {f"{name}@{portal}" for name in (NQN, "nqn.other") for portal in PORTALS}


@pytest.mark.anyio
async def test_an_editor_writes_the_storage_but_approves_no_pair(memory_cluster):
    cluster = memory_cluster("n1", "n2", roles={"n2": Role.EDITOR})
    await cluster["n1"].writer.record({LEVEL_KEY: level_value(NVMEOF_LEVEL)})
    await cluster.converged()
    await write(cluster["n2"], CONNECTED)
    keys = list(cluster["n2"].engine.replica.registers)
    assert "storage/fabric" in keys and not any(key.startswith(PORTAL_PREFIX) for key in keys)


@pytest.mark.parametrize(
    ("text", "canonical"),
    [(f"{NQN}@10.0.1.10", f"{NQN}@10.0.1.10:4420"), ("10.0.1.10", "10.0.1.10:3260"), (f"{NQN}@array", ""), ("iqn.a@10.0.1.10", "")],
)
def test_the_name_of_an_approval(text, canonical):
    assert canonical_approval(text) == canonical


@pytest.mark.anyio
async def test_a_dry_run_names_each_wait_that_gets_shorter(cluster):
    n1 = cluster["n1"]
    await peer_reports(cluster, facts_cell(ConnectionFacts.SUBJECT, ConnectionFacts(subsystem_waits={NQN: 600})))
    assert "on n2, I/O without a path will fail after 120 s instead of after 600 s" in (await write(n1, CONNECTED, True))[SHORTER].message
    for harmless in (
        SECTION,
        CONNECTED | {"nodes": "n1"},
        CONNECTED | {"fast-io-fail-tmo": "600"},
        CONNECTED | {"fast-io-fail-tmo": "off"},
    ):
        assert SHORTER not in await write(n1, harmless, True)
    await write(n1, CONNECTED | {"nodes": "n1", "fast-io-fail-tmo": "off"})
    assert (
        "on n1, I/O without a path will fail after 120 s instead of never"
        in (await write(n1, CONNECTED | {"nodes": "n1"}))[SHORTER].message
    )


@pytest.mark.anyio
async def test_a_subsystem_that_loses_the_storage_with_the_longer_wait_is_named(cluster):
    n1 = cluster["n1"]
    await write(n1, CONNECTED | {"fast-io-fail-tmo": "off"})
    await n1.writer.change({"storage/db": CONNECTED | {"fast-io-fail-tmo": "30"}}, ExpectedDigests())
    warnings = await write(n1, CONNECTED | {"fast-io-fail-tmo": "off", "subsysnqn": "nqn.other"}, True)
    assert "will fail after 30 s instead of never" in warnings[SHORTER].message


@pytest.mark.anyio
async def test_the_wait_that_a_storage_reports_counts_if_its_connection_changes(cluster):
    await write(cluster["n1"], CONNECTED)
    await peer_reports(cluster, Cell(STORAGE, "fabric", "healthy", (), {"wait_seconds": 600}))
    assert SHORTER not in await write(cluster["n1"], CONNECTED | {"comment": "x"}, True)
    warning = (await write(cluster["n1"], CONNECTED | {"fast-io-fail-tmo": "300"}, True))[SHORTER]
    assert "on n2, I/O without a path will fail after 300 s instead of after 600 s" in warning.message


@pytest.mark.anyio
async def test_a_dry_run_names_the_node_that_will_wait_for_a_thin_pool(cluster):
    await peer_reports(cluster, *thin_pool())
    assert (await write(cluster["n1"], CONNECTED, True))["may-activate"].hint.startswith("On n1, set")
    assert "may-activate" not in await write(cluster["n1"], CONNECTED | {"nodes": "n2"}, True)


@pytest.mark.anyio
async def test_a_removal_prints_the_commands_for_what_remains(cluster):
    await write(cluster["n1"], CONNECTED)
    hint = (await write(cluster["n1"], CONNECTED | {"portals": ",".join(PORTALS[:2])}))["sessions-stay"].hint
    assert remove_entry_command(NQN, PORTALS[2]) in hint and "10" not in hint and "--nqn" not in hint
    hint = (await write(cluster["n1"], None))["sessions-stay"].hint
    assert all(remove_entry_command(NQN, portal) in hint for portal in PORTALS[:2]) and f"`nvme disconnect --nqn {NQN}`" in hint


@pytest.mark.anyio
async def test_the_end_of_connecting_prints_the_commands_of_a_removal(cluster):
    n1 = cluster["n1"]
    await write(n1, CONNECTED)
    assert "sessions-stay" not in await write(n1, CONNECTED | {"fast-io-fail-tmo": "off"})
    removal = (await write(n1, None, True))["sessions-stay"]
    assert (await write(n1, SECTION | {"connect": "no"}))["sessions-stay"].hint == removal.hint
    assert "sessions-stay" not in await write(n1, SECTION | {"fast-io-fail-tmo": "30"})


@pytest.mark.anyio
async def test_a_wait_that_another_storage_overrides_is_a_warning(cluster):
    async def overridden(changes, dry_run=True):
        result = await cluster["n1"].writer.change(changes, ExpectedDigests(), dry_run=dry_run)
        return [warning.message for warning in result.warnings if warning.code == "wait-has-no-effect"]

    await write(cluster["n1"], CONNECTED | {"nodes": "n1"})
    shorter = CONNECTED | {"fast-io-fail-tmo": "30"}
    [message] = await overridden({"storage/db": shorter})
    assert "storage db: fast-io-fail-tmo has no effect on n1, because storage fabric" in message
    [message] = await overridden({"storage/db": CONNECTED | {"fast-io-fail-tmo": "off"}})
    assert message.startswith("storage fabric:")
    for harmless in (CONNECTED, shorter | {"nodes": "n2"}, shorter | {"connect": "no"}):
        assert not await overridden({"storage/db": harmless})
    unrelated = {"storage/other": shorter | {"subsysnqn": "nqn.other"}}
    assert not await overridden(unrelated | {"storage/db": CONNECTED})
    assert await overridden({"storage/db": shorter}, dry_run=False)
    assert not await overridden(unrelated)


def test_two_storages_of_one_subsystem_get_the_longer_wait():
    sections = {"storage/aa": CONNECTED | {"fast-io-fail-tmo": "off"}, "storage/bb": CONNECTED | {"portals": "10.0.9.9"}}
    [target] = connected_targets(build_model(sections, {}).storages.values())
    assert target.wait_seconds is None and len(target.portals) == 4


@pytest.mark.parametrize("level", [NVMEOF_LEVEL - 1, NVMEOF_LEVEL])
def test_the_import_takes_a_subsystem_of_proxmox_without_connecting_it(level):
    text = "lvm: vms\n\tvgname vg\n\tshared 1\n\tbase fabric:nvme-eui.0000000000000001\n\n"
    text += f"nvmeof: fabric\n\tsubsysnqn {NQN}\n\tportals 10.0.1.10\n\tfast-io-fail-tmo 30\n"
    for part in (text, text.partition("\n\n")[2]):
        assert detect_file_format(part) is FileFormat.STORAGE_CFG
    assert detect_file_format(text.partition("\n\n")[2] + "\tconnect yes\n") is FileFormat.SECTION_CONFIG
    changes, _ = read_import_file(FileFormat.STORAGE_CFG, text, 2, level)({}, NO_HOST_FACTS, build_model)
    if level < NVMEOF_LEVEL:
        assert set(changes) == {"storage/vms"} and "base" not in changes["storage/vms"]
    else:
        assert changes["storage/fabric"] == {"type": "nvmeof", "subsysnqn": NQN, "portals": PORTALS[0], "fast-io-fail-tmo": "30"}
        assert changes["storage/vms"]["base"] == "fabric:eui.0000000000000001"
