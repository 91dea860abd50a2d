"""The options of an `nvmeof` storage, and the feature level that it needs."""

import pytest

from agent.edits.writer import ExpectedDigests
from apply.config.model import build_model
from apply.config.nvme_targets import NvmeTarget, nvme_target_of
from apply.host.kernel.nvme_connections import DISCOVERY_NQN
from store.errors import UsageError
from store.replica.feature_level import LEVEL_KEY, NVMEOF_LEVEL, level_value

NQN = "nqn.2014-08.com.example:San"
SECTION = {"type": "nvmeof", "subsysnqn": NQN, "portals": "10.0.2.10:4421, 10.0.1.10,[2001:db8::1]"}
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
