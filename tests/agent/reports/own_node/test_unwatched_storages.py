"""`doctor` and `config import` print the commands that monitor the nodes' iSCSI targets and shared volume groups."""

import re
import shlex
from types import SimpleNamespace

import pytest

from agent.features.audit.facts import boot
from agent.reports.own_node import unwatched_storages as module
from apply.cells.audit.boot import LIBVIRT, PROXMOX, BootFacts, BootLunFacts, GuestGroup, Login, Logins
from apply.cells.audit.facts import facts_cell
from apply.host.kernel.iscsi import session_details
from tests.agent.cluster.problems.site import running_site
from tests.agent.cluster.san.setups.hosts import USER_LINES, User

TARGET = "iqn.2001-05.com.example:a"
PORTAL = "10.0.1.10:3260"
NO_FACTS = BootFacts()


def commands_in(text):
    return [shlex.split(command) for command in re.findall(r"pathmesh (storage add [^`\n]*)", text)]


def proposed(monkeypatch, uses, facts=NO_FACTS, proxmox=()):
    """Return the commands for two nodes that have these uses, by node and LUN, and the same facts."""
    monkeypatch.setattr(module, "uses_by_lun", lambda _, node: uses.get(node, {}))
    view = SimpleNamespace(
        config=SimpleNamespace(members=["n1", "n2"], model=SimpleNamespace(storages={}, luns={})),
        proxmox=SimpleNamespace(users={lun: [SimpleNamespace(type="lvm")] for lun in proxmox}),
        cell=lambda _node, _kind, subject: facts_cell(subject, facts) if subject == facts.SUBJECT else None,
        subsystems=lambda _: {},
        maps=lambda _: SimpleNamespace(cells={}),
    )
    return [" ".join(words) for note in module.unwatched_storages(view) for words in commands_in(note.json()["hint"])]


def test_only_a_group_of_the_hosts_on_a_shared_lun_is_proposed(monkeypatch):
    shared = {node: {"a": ["pv:data"]} for node in ("n1", "n2")}
    assert proposed(monkeypatch, shared) == ["storage add lvm data vgname=data shared=1 nodes=n1,n2"]
    assert not proposed(monkeypatch, {"n1": {"a": ["pv:data"]}})
    assert not proposed(monkeypatch, {"n1": {"a": ["pv:data"]}, "n2": {"b": ["pv:data"]}})
    assert not proposed(monkeypatch, shared | {"n1": {"a": ["pv:data", "open:kvm 100"]}})
    assert not proposed(monkeypatch, shared, BootLunFacts(guest_groups=[GuestGroup(name="data")]))
    assert not proposed(monkeypatch, shared, proxmox=["a"])
    assert not proposed(monkeypatch, {node: {"a": ["pv:data login=yes"]} for node in shared})


def test_only_a_session_that_no_hypervisor_owns_is_proposed(monkeypatch):
    def for_logins(**fields):
        return proposed(monkeypatch, {}, BootFacts(logins=[Logins(PORTAL, "default", targets=[TARGET], **fields)]))

    assert for_logins() == [f"storage add iscsi iscsi1 target={TARGET} portals={PORTAL} multipath=1 nodes=n1,n2"]
    assert not for_logins(owner=PROXMOX) and not for_logins(owner=LIBVIRT) and not for_logins(state=Login.IDLE_MANUAL)


@pytest.mark.slow
def test_the_commands_work_and_raise_no_problem(monkeypatch):
    monkeypatch.setattr(boot, "_sessions_to_restore", lambda root: session_details(root / "sys"))
    monkeypatch.setitem(USER_LINES, "shared", 'volume_group = "vmdata"\nguest = [{{id = {id}, type = "ct"}}]')
    with running_site("me5-iscsi", guests=False, users={node: {1: User("shared")} for node in ("n1", "n2")}) as site:
        doctor = site.run("doctor")
        commands = commands_in(doctor.stdout)
        assert doctor.returncode == 0 and [words[2] for words in commands] == ["iscsi", "lvm"]
        assert [words[-1] for words in commands] == ["nodes=n1,n2,n3", "nodes=n1,n2"]
        imported = site.cluster.run("config", "import", "-", stdin="defaults {\n no_path_retry 13\n}\n")
        assert commands_in(imported.stderr) == commands
        for words in commands:
            site.cluster.run(*words)
        site.settle(30)
        assert site.problems() == [] and not commands_in(site.run("doctor").stdout)
