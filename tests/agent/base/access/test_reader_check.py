"""The end of the web sessions of users who have lost their read access."""

import grp
import os
import pwd
from types import SimpleNamespace

import pytest

from agent.base.access import name_service
from agent.base.access.clients import Client
from agent.base.access.logins import Logins
from agent.base.access.reader_check import ReaderCheck
from agent.base.settings.schema import ApiSettings

pytestmark = pytest.mark.anyio

ALICE, READERS = 4_000_001, 4_000_002


class Host:
    """A user database in which the group lists alice. An attribute that is None stands for a lookup without a result."""

    def __init__(self) -> None:
        self.members: list[str] | None = ["alice"]
        self.groups: list[int] | None = [READERS]
        self.fails = False
        self.logins = Logins("127.0.0.1:480", "x")

    def getgrnam(self, name: str) -> SimpleNamespace:
        if self.members is None:
            raise KeyError(name)
        return SimpleNamespace(gr_gid=READERS, gr_mem=self.members)

    def getpwuid(self, uid: int) -> SimpleNamespace:
        if self.fails:
            raise OSError
        if self.groups is None:
            raise KeyError(uid)
        return SimpleNamespace(pw_name="alice", pw_gid=ALICE)

    async def log_in(self, uid: int = ALICE, group: int = READERS, mode: int = 0o660) -> ReaderCheck:
        self.logins.redeem(self.logins.issue_link(Client(1, uid, frozenset({group}))).partition("#")[2])
        check = ReaderCheck(self.logins, ApiSettings(mode=mode))
        await check.check()
        assert self.logins.sessions()
        return check


@pytest.fixture
def host(monkeypatch: pytest.MonkeyPatch) -> Host:
    made = Host()
    monkeypatch.setattr(name_service, "LOOKUP_CACHE_SECONDS", 0)
    monkeypatch.setattr(grp, "getgrnam", made.getgrnam)
    monkeypatch.setattr(pwd, "getpwuid", made.getpwuid)
    monkeypatch.setattr(os, "getgrouplist", lambda *_: made.groups)
    return made


@pytest.mark.parametrize(
    ("change", "ends"),
    [
        pytest.param({"members": [], "groups": []}, True, id="removed"),
        pytest.param({"members": [], "groups": None}, True, id="deleted"),
        pytest.param({"members": []}, False, id="a member that the group does not list"),
        pytest.param({"groups": []}, False, id="incomplete list of groups"),
        pytest.param({"groups": None}, False, id="the user's directory is down"),
        pytest.param({"members": None, "groups": []}, False, id="the group's directory is down"),
        pytest.param({"members": [], "fails": True}, False, id="the lookup fails"),
    ],
)
async def test_only_a_definite_answer_ends_a_session(host: Host, change: dict[str, object], ends: bool) -> None:
    check = await host.log_in()
    vars(host).update(change)
    await check.check()
    assert bool(host.logins.sessions()) is not ends


async def test_an_unknown_user_that_the_group_never_listed_keeps_its_session(host: Host) -> None:
    host.members = []
    check = await host.log_in()
    host.groups = None
    await check.check()
    assert host.logins.sessions()


@pytest.mark.parametrize("access", [{"uid": 0}, {"uid": os.geteuid()}, {"group": ALICE}, {"mode": 0o666}])
async def test_a_user_who_does_not_need_the_group_keeps_its_session(host: Host, access: dict[str, int]) -> None:
    host.members = []
    host.groups = []
    await host.log_in(**access)
