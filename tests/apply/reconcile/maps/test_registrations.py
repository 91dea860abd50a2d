"""Protection of the reservation key of a registered map against configuration changes."""

import pytest

from apply.files.main_file import MainFile
from apply.multipathd.client import CommandFailed
from apply.multipathd.topology import DaemonSnapshot, Map, Topology
from apply.reconcile.maps.registrations import ReservationKeys, check_reservation_keys
from apply.syntax.reader import read_conf

pytestmark = pytest.mark.anyio
A, B = "361", "362"


def main(key: str | None = None, for_all: str | None = None) -> MainFile:
    own = {} if key is None else {"reservation_key": key}
    return MainFile({} if for_all is None else {"reservation_key": for_all}, {A: {"wwid": A} | own, B: {"wwid": B}})


def snapshot(text: str) -> DaemonSnapshot:
    return DaemonSnapshot(1, read_conf(text), Topology((Map(uuid=A, name="a"), Map(uuid=B, name="b"))), {})


PRINTED = f"defaults {{\n}}\nmultipaths {{\n\tmultipath {{\n\t\twwid {A}\n\t\treservation_key 0x1\n\t}}\n}}\n"


async def blocked_wwids(
    before: MainFile, after: MainFile, text: str = PRINTED, status: str = "set", kept: str = "none", free: str | None = None
) -> list[str]:
    asked: list[str] = []

    async def ask(question: str) -> str:
        asked.append(question)
        answer = {"getprstatus": status, "getprkey": kept}[question.split()[0]]
        if answer == "fail":
            raise CommandFailed(question)
        return f"{answer}\n"

    errors = await check_reservation_keys(
        ReservationKeys(before), ReservationKeys(after, {} if free is None else {"reservation_key": free}), snapshot(text), ask
    )
    assert asked or not errors
    return [error.wwid for error in errors if error.code == "key-registered"]


async def test_a_registered_map_keeps_its_key() -> None:
    for after in (main("0x2"), main(), MainFile(), main("file")):
        assert await blocked_wwids(main("0x1"), after) == [A]
    assert await blocked_wwids(main("0x1"), main("0x2"), status="unset") == await blocked_wwids(main("0x1"), main("0x2"), status="0") == []
    assert await blocked_wwids(main("0x1"), main("0x2"), status="fail") == [A], "an unknown registration status blocks the change"


async def test_the_daemon_is_not_queried_if_no_key_changes() -> None:
    assert await blocked_wwids(main("0x1"), main("0x1"), status="fail") == []
    assert await blocked_wwids(main("0x1"), main(for_all="0x01")) == [], "the same key from elsewhere"
    assert await blocked_wwids(main(), main("0x2"), text="defaults {\n}\n") == [], "there was none"


async def test_the_same_key_from_a_local_file_may_replace_the_configured_key() -> None:
    assert await blocked_wwids(main("0x1"), main("file"), kept="0x1") == []
    assert await blocked_wwids(main("0x1"), main("file"), kept="0x3") == [A]


async def test_a_key_for_all_maps_counts_for_each() -> None:
    assert await blocked_wwids(main(for_all="0x1"), main(for_all="0x2"), text="defaults {\n\treservation_key 0x1\n}\n") == [A, B]
    assert await blocked_wwids(main(for_all="0x1"), main(for_all="0x1"), text="defaults {\n\treservation_key 0x1\n}\n", free="0x2") == [
        A,
        B,
    ]


async def test_a_key_from_the_files_of_the_host_blocks_no_other_change() -> None:
    assert await blocked_wwids(main(), main()) == []


async def test_an_empty_key_may_be_replaced() -> None:
    assert await blocked_wwids(main(), main("0x2"), text=PRINTED.replace("0x1", '""')) == []
