"""Storing and revoking the admins' confirmations about the SAN."""

import pytest

from agent.edits.san_confirmations import change_confirmations
from tests.agent.edits.refusals import refused
from tests.agent.edits.reporting import A0, A1, ARRAY_PORTS, HOST_PORTS, lun_on, reporting

pytestmark = pytest.mark.anyio


@pytest.fixture
async def node(memory_cluster):
    return await reporting(memory_cluster, n1=[lun_on(*ARRAY_PORTS)])


async def change(node, action, names, reason):
    return await change_confirmations(node.view, node.writer, action, names, reason=reason, dry_run=False)


async def test_a_confirmation_is_revoked_by_its_id_without_a_reason(node):
    messages, _ = await change(node, "independent", [A0, A1], "checked")
    assert node.view.san().are_stated_independent([A0], [A1])
    await change(node, "revoke", list(messages), "")
    assert not node.view.config.confirmations


@pytest.mark.parametrize(
    ("action", "names", "reason", "code"),
    [
        ("revoke", ["independent-0"], "", "not-found"),
        ("independent", [A0, A1], " ", "malformed"),
        ("independent", [A0, A0], "checked", "malformed"),
        ("independent", [A0, HOST_PORTS[0]], "checked", "malformed"),
        ("labels", [A0], "checked", "malformed"),
    ],
)
async def test_a_confirmation_is_refused(node, action, names, reason, code):
    with refused(node, code):
        await change(node, action, names, reason)
