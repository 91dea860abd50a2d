"""CHAP logins: credentials are sent only to the target and portals that the host's file specifies."""

import asyncio
from collections.abc import Callable
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.host.iscsi import records as iscsi_records
from apply.host.iscsi.records import discovery_records, session_records, update_iscsi_record, with_values
from apply.volumes import chap_file, iscsi
from apply.volumes.iscsi import login, prepare_discovery
from store.errors import UnavailableError
from tests.apply.volumes.iscsi_host import AUTH, DISCOVERY, IscsiHost, values

pytestmark = pytest.mark.anyio

IQN, OTHER = "iqn.2001-05.com.example:a", "iqn.2001-05.com.example:b"
PORTAL, FURTHER = "10.0.1.10:3260", "[2001:db8::1]:3261"
SECRET, BACK = "geheim = #1 'x\"", "zurück, bitte"
NOTHING = ("", "", "", "")
FILE = f"[[login]]\ntarget = '{IQN.upper()}'\nportals = ['10.0.1.10']\nusername = 'n1'\npassword = '''{SECRET}'''\n"


class Rig:
    """A fake host and its credentials file."""

    def __init__(self, directory: Path) -> None:
        self.host = IscsiHost(directory / "root")
        self.file = directory / "chap.toml"

    def write_credentials(self, text: str) -> None:
        self.file.write_text(text)
        self.file.chmod(0o600)

    async def login(self, target: str = IQN, at: str = PORTAL) -> None:
        await login(self.host, target, at, "default", self.file, self.host.root)

    async def refused(self, target: str = IQN, at: str = PORTAL) -> str:
        with pytest.raises(UnavailableError) as caught:
            await self.login(target, at)
        assert caught.value.code == "login-refused" and SECRET not in caught.value.message + caught.value.hint
        return caught.value.message


@pytest.fixture
def rig(tmp_path: Path) -> Rig:
    return Rig(tmp_path)


async def test_correct_credentials_log_in_and_are_not_exposed(rig: Rig) -> None:
    rig.host.target(IQN, PORTAL, "n1", SECRET, "array", BACK)
    rig.write_credentials(f"{FILE}username_in = 'array'\npassword_in = '{BACK}'\n")
    await rig.login()
    record = rig.host.record(IQN, PORTAL)
    assert rig.host.shown == [(IQN, PORTAL, ("n1", SECRET, "array", BACK))]
    assert record.stat().st_mode & 0o777 == 0o600 and values(record)["node.session.scan"] == "auto", "all else stays"
    assert len(rig.host.calls) == 3 and not any("geheim" in call or BACK in call for call in rig.host.calls)
    assert sorted(path.name for path in (rig.host.root / "etc/iscsi").iterdir()) == ["nodes"], "no copy is left"
    assert [path.name for path in (rig.host.root / "run/lock/iscsi").iterdir()] == ["lock"]


async def test_wrong_credentials_fail_and_a_change_applies_at_the_next_login(rig: Rig) -> None:
    rig.host.target(IQN, PORTAL, "n1", "the new one")
    rig.write_credentials(FILE)
    assert f"the credentials from {rig.file}" in await rig.refused()
    rig.write_credentials(FILE.replace(SECRET, "the new one"))
    await rig.login()
    assert rig.host.shown[-1][2][1] == "the new one"


async def test_a_target_that_fails_mutual_authentication_is_refused(rig: Rig) -> None:
    rig.host.target(IQN, PORTAL, "n1", SECRET, "array", "another")
    rig.write_credentials(f"{FILE}username_in = 'array'\npassword_in = '{BACK}'\n")
    assert f"did not authenticate with the username_in and password_in from {rig.file}" in await rig.refused()
    rig.write_credentials(FILE)
    await rig.login()
    assert rig.host.shown[-1] == (IQN, PORTAL, ("n1", SECRET, "", "")), "the file speaks for the whole of a credential"


@pytest.mark.parametrize(("target", "portal"), [(IQN, FURTHER), (IQN, "10.0.1.10:3261"), (OTHER, PORTAL)])
async def test_another_portal_or_target_never_receives_the_credentials(rig: Rig, target: str, portal: str) -> None:
    rig.host.target(target, portal, "n1", SECRET)
    rig.write_credentials(FILE)
    message = await rig.refused(target, portal)
    assert (
        message.startswith(f"{target} at {portal}: the target requires credentials")
        and f"{rig.file} has no credentials for this" in message
    )
    assert rig.host.shown == [(target, portal, NOTHING)]
    assert SECRET not in rig.host.record(target, portal).read_text()


async def test_manual_credentials_are_preserved_if_the_file_has_no_entry(rig: Rig) -> None:
    rig.host.target(OTHER, PORTAL, "hand", "made")
    rig.write_credentials(FILE)
    await rig.refused(OTHER)
    record = rig.host.record(OTHER, PORTAL)
    by_hand = {f"{AUTH}authmethod": "CHAP", f"{AUTH}username": "hand", f"{AUTH}password": "wrong"}
    record.write_bytes(with_values(record.read_bytes(), by_hand))
    assert "the credentials in open-iscsi's record" in await rig.refused(OTHER)
    record.write_bytes(with_values(record.read_bytes(), by_hand | {f"{AUTH}password": "made"}))
    await rig.login(OTHER)


async def test_manual_settings_are_not_lost_to_another_interface(rig: Rig) -> None:
    """open-iscsi stores one record per portal with an unknown group, and `--op new` for another interface deletes it."""
    rig.host.target(IQN, PORTAL, "hand", "made")
    record = rig.host.record(IQN, PORTAL)
    record.parent.mkdir(parents=True)
    by_hand = {f"{AUTH}authmethod": "CHAP", f"{AUTH}username": "hand", f"{AUTH}password": "made", "node.startup": "automatic"}
    record.write_bytes(with_values(b"# BEGIN RECORD\niface.iscsi_ifacename = eth7\n# END RECORD\n", by_hand))
    await rig.login()
    assert values(record) == by_hand | {"iface.iscsi_ifacename": "default", "node.name": IQN, "node.session.scan": "auto"}


async def test_credentials_removed_from_the_file_stay_in_the_record(rig: Rig) -> None:
    """The file may have been lost, and without the credentials the LUNs would be missing after the next boot."""
    rig.host.target(IQN, PORTAL, "n1", SECRET)
    rig.write_credentials(FILE)
    await rig.login()
    before = rig.host.record(IQN, PORTAL).read_bytes()
    rig.file.unlink()
    await rig.login()
    rig.write_credentials("[[login]]\n")
    await rig.login()
    assert rig.host.record(IQN, PORTAL).read_bytes() == before


async def test_the_record_of_a_session_is_not_touched(rig: Rig) -> None:
    rig.host.target(IQN, PORTAL, "n1", SECRET)
    rig.write_credentials(FILE)
    await rig.login()
    before = rig.host.record(IQN, PORTAL).read_bytes()
    rig.write_credentials(FILE.replace(SECRET, "for the next time"))
    await rig.login()
    assert rig.host.record(IQN, PORTAL).read_bytes() == before


async def test_a_file_that_others_can_read_is_not_used(rig: Rig) -> None:
    rig.host.target(IQN, PORTAL, "n1", SECRET)
    rig.write_credentials(FILE)
    rig.file.chmod(0o640)
    assert f"{rig.file} is ignored" in await rig.refused()
    assert rig.host.shown == [(IQN, PORTAL, NOTHING)]


async def test_locked_records_are_waited_for(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    rig.host.target(IQN, PORTAL, "n1", SECRET)
    rig.write_credentials(FILE)
    held = rig.host.root / "run/lock/iscsi/lock.write"
    held.parent.mkdir(parents=True)
    held.touch()
    monkeypatch.setattr(iscsi, "ISCSI_LOCK_SECONDS", 0.0)
    with pytest.raises(UnavailableError, match="timed out waiting for the lock"):
        await rig.login()
    assert held.exists() and rig.host.shown == []
    monkeypatch.setattr(iscsi, "ISCSI_LOCK_SECONDS", 60.0)
    tries: list[bool] = []
    real: Callable[..., bool] = update_iscsi_record

    def counted(*of: object) -> bool:
        tries.append(real(*of))
        held.unlink(missing_ok=True)
        return tries[-1]

    monkeypatch.setattr(iscsi, "update_iscsi_record", counted)
    await rig.login()
    assert tries == [False, True] and rig.host.shown[-1][2][1] == SECRET


async def test_a_concurrent_change_of_a_record_is_not_lost(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    rig.host.target(IQN, PORTAL, "n1", SECRET)
    rig.write_credentials(FILE)
    record, write = rig.host.record(IQN, PORTAL), iscsi_records.atomic_file.write

    def change_concurrently(*of: object) -> None:
        write(*of)  # type: ignore[arg-type]
        record.write_text(record.read_text().replace("node.startup = manual", "node.startup = automatic"))

    monkeypatch.setattr(iscsi_records.atomic_file, "write", change_concurrently)
    await rig.login()
    assert values(record)["node.startup"] == "automatic" and values(record)[f"{AUTH}password"] == SECRET


async def test_an_unwritable_record_is_reported(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    rig.host.target(IQN, PORTAL, "n1", SECRET)
    rig.write_credentials(FILE)

    def refused(*_: object) -> None:
        raise OSError(30, "Read-only file system")

    monkeypatch.setattr(iscsi_records.atomic_file, "write", refused)
    with pytest.raises(UnavailableError, match="records cannot be read or written: Read-only file system") as caught:
        await rig.login()
    assert caught.value.code == "login-failed" and rig.host.shown == []


@pytest.mark.parametrize("reader", ["replaced_settings", "count_iscsi_sessions", "discovery_records"])
async def test_unreadable_files_raise_unavailable_error(rig: Rig, monkeypatch: pytest.MonkeyPatch, reader: str) -> None:
    """The caller that retries logins handles only UnavailableError."""
    rig.host.target(IQN, PORTAL, "n1", SECRET)
    rig.write_credentials(FILE)

    def broken(*_: object) -> None:
        raise OSError(5, "Input/output error")

    monkeypatch.setattr(iscsi, reader, broken)
    with pytest.raises(UnavailableError, match="records cannot be read or written: Input/output error") as caught:
        if reader == "discovery_records":
            await prepare_discovery(rig.host, PORTAL, chap_file.ChapCredentials("n1", SECRET), rig.host.root)
        else:
            await rig.login()
    assert caught.value.code == "login-failed" and rig.host.shown == []


async def test_discovery_credentials_are_stored_without_contacting_a_target(rig: Rig) -> None:
    rig.write_credentials("[[discovery]]\nportals = '10.0.1.10'\nusername = 'ask'\npassword = 'me'\n")
    chap = (await asyncio.to_thread(chap_file.read_chap_file, rig.file)).discoveries[PORTAL]
    await prepare_discovery(rig.host, PORTAL, chap, rig.host.root)
    [record] = discovery_records(rig.host.root, PORTAL)
    found = values(record)
    assert (found[f"{DISCOVERY}auth.authmethod"], found[f"{DISCOVERY}auth.username"], found[f"{DISCOVERY}auth.password"]) == (
        "CHAP",
        "ask",
        "me",
    )
    assert found[f"{DISCOVERY}use_discoveryd"] == "No", "or iscsid would log in to whatever it finds"
    record.write_bytes(with_values(record.read_bytes(), {f"{DISCOVERY}use_discoveryd": "Yes", f"{DISCOVERY}auth.password": "old"}))
    await prepare_discovery(rig.host, PORTAL, chap, rig.host.root)
    assert values(record) == found | {f"{DISCOVERY}use_discoveryd": "Yes"}, "a manual setting is preserved"
    assert len(rig.host.calls) == 1


def test_records_of_all_kinds_and_places_are_found(tmp_path: Path) -> None:
    old, new = tmp_path / "etc/iscsi/nodes" / IQN, tmp_path / "var/lib/iscsi/nodes" / IQN
    ours = [old / "10.0.1.10,3260", new / "10.0.1.10,3260,1/eth0", new / "10.0.1.10,3260,2/eth0"]
    others = [old / "10.0.1.10,32601", old / "10.0.1.1,3260", new / "10.0.1.10,3260,1/eth1", new / "10.0.1.10,3261,1/eth0"]
    for record in (*ours, *others):
        record.parent.mkdir(parents=True, exist_ok=True)
        record.write_text("iface.iscsi_ifacename = eth0\n")
    assert session_records(tmp_path, IQN, PORTAL, "eth0") == ours
    assert session_records(tmp_path, OTHER, PORTAL, "eth0") == []
    assert session_records(tmp_path, IQN, PORTAL, "eth1") == [others[2]], "a record without a group has one interface alone"


@given(
    st.text(st.characters(exclude_categories=["C", "Z"]) | st.just(" "), min_size=1, max_size=60).filter(lambda text: text == text.strip())
)
def test_open_iscsi_reads_back_the_value_written_to_a_record(tmp_path_factory: pytest.TempPathFactory, text: str) -> None:
    record = tmp_path_factory.getbasetemp() / "record"
    before = b"# BEGIN RECORD 2.1.8\nnode.name = x\na.password = old\nnode.startup = manual\n# END RECORD\n"
    written = with_values(before, {"a.password": text, "a.username": ""})
    record.write_bytes(written)
    assert values(record) == {"node.name": "x", "a.password": text, "node.startup": "manual"}
    assert with_values(written, {"a.password": text, "a.username": ""}) == written
