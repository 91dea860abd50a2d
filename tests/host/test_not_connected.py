"""The printed step for an iSCSI session that was logged out, with and without its record. The target requires mutual CHAP."""

import pytest

from scripts.hostlab.image import RELEASES
from scripts.hostlab.network import Net
from scripts.hostlab.node import Node, begin, wait_cells
from scripts.hostlab.san import TARGET, SharedArray, log_in, lun
from tests.host.path_reasons import follow_step, repairs_in, wait_repaired, wait_step

pytestmark = pytest.mark.nightly

WWID = lun(1)
CREDENTIALS = {"username": "n1", "password": "secret-of-the-host", "username_in": "array", "password_in": "secret-of-the-array"}
RECORDS = f"iscsiadm -m node -T {TARGET}"
LOST, KEPT = (f"{RECORDS} -p {net.address(1)}" for net in (Net.SAN_A, Net.SAN_B))


def add_chap(node: Node, records: str) -> None:
    for name, value in {"authmethod": "CHAP", **CREDENTIALS}.items():
        node.guest.run(f"{records} -o update -n node.session.auth.{name} -v {value}")


def prepare(node: Node) -> None:
    array = SharedArray(node.guest)
    array.up(WWID)
    log_in(node.guest, node.guest)
    node.guest.run(f"{RECORDS} --logout")
    array.require_chap(f"iqn.2001-05.com.example:{node.name}", *CREDENTIALS.values())
    add_chap(node, RECORDS)
    node.guest.run(f"{RECORDS} --login && udevadm settle")
    begin([node], ("lun", "add", WWID))
    wait_cells([node], WWID, "healthy")


def log_out(node: Node) -> None:
    before = node.guest.run(f"{RECORDS} --show").out
    node.guest.run(f"{LOST} --logout")
    follow_step(node, "--login")
    wait_cells([node], WWID, "healthy")
    assert node.guest.run(f"{RECORDS} --show").out == before


def delete_the_record(node: Node) -> None:
    before = node.guest.run(f"{KEPT} --show").out
    assert CREDENTIALS["password"] in before
    node.guest.run(f"{LOST} --logout && {LOST} -o delete")
    hint = wait_step(node, "-o new")
    assert "CHAP" in hint and "secret-of" not in hint
    create, login = repairs_in(hint)
    node.guest.run(create)
    assert node.guest.run(login, check=False).code != 0, "the target requires the credentials"
    add_chap(node, LOST)
    node.guest.run(login)
    wait_repaired(node)
    wait_cells([node], WWID, "healthy")
    assert node.guest.run(f"{KEPT} --show").out == before


@pytest.mark.parametrize("release", RELEASES[-1:])
def test_the_printed_step_logs_in_again_and_keeps_chap(guests):
    with guests("n1", systemd=True) as [node]:
        prepare(node)
        log_out(node)
        delete_the_record(node)
