"""The interactive parts of `init` and `join`: choosing the address, the notice about maps, and the offer to start the agent."""

import asyncio
import contextlib
import os
import shutil
import subprocess
import sys
from dataclasses import replace
from ipaddress import ip_address
from pathlib import Path

import pytest

from agent.base.settings.advertised import OwnAddress
from agent.base.settings.append import adding_settings
from agent.base.settings.file import load_settings
from agent.base.settings.own_addresses import InterfaceAddress
from agent.base.statedir.recovery import open_state
from agent.base.statedir.watermark import read_watermark
from agent.cli.setup.maps import preview_map_changes
from agent.cli.setup.terminal import Terminal
from apply.files.ownership_file import OwnershipFile, OwnershipRecord
from scripts.cluster.patience import patient
from store.errors import UnavailableError

ONE_USABLE_ADDRESS = {"127.0.0.1": "lo", "169.254.0.2": "idrac", "172.17.0.1": "docker0", "2001:db8::1": "vmbr0", "10.0.0.1": "vmbr0"}


@pytest.fixture(autouse=True)
def addresses(monkeypatch):
    has = dict(ONE_USABLE_ADDRESS)
    for module in ("agent.cli.setup.address", "agent.base.settings.own_addresses"):
        monkeypatch.setattr(f"{module}.interface_addresses", lambda: [InterfaceAddress(ip_address(ip), name) for ip, name in has.items()])
    monkeypatch.setattr("agent.base.settings.own_addresses.routed_address", lambda: None)
    return has


@pytest.fixture(autouse=True)
def file(tmp_path, monkeypatch):
    path = tmp_path / "pathmesh.toml"
    path.write_text(f'[node]\nstate_dir = "{tmp_path}/state"\nkeys_dir = "{tmp_path}/keys"\n[multipath]\nsocket = "{tmp_path}/none"\n')
    path.write_text(f'{path.read_text()}etc_dir = "{tmp_path}/etc"\n')
    monkeypatch.setattr("agent.base.settings.file.DEFAULT_PATH", path)
    return path


@pytest.fixture
def maps(monkeypatch):
    """Let multipathd answer, and return the list of its maps."""
    names = []

    async def ask(self, command):
        return "".join(f"36{name}|{name}\n" for name in names) or "ok\n"

    monkeypatch.setattr("apply.multipathd.client.MultipathdClient.ask", ask)
    return names


def stored_mode(file):
    """Return the mode in which the node starts if its settings have none."""

    async def start():
        state = await open_state(load_settings(file).with_mode(None))
        await state.database.close()
        return state.mode

    return asyncio.run(start())


@pytest.fixture
def systemctl(tmp_path, monkeypatch):
    """Install a fake `systemctl` as the only program on PATH, and return a reader for its call log.

    The program fails for the verb in $FAILS.
    """
    program = tmp_path / "systemctl"
    program.write_text('#!/bin/sh\necho "$*" >>"$0.log"\n[ "$1" != "$FAILS" ] || { echo no way >&2; exit 1; }\n')
    program.chmod(0o755)
    (log := tmp_path / "systemctl.log").touch()
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr("agent.cli.setup.service.SYSTEMD_RUNTIME_DIR", tmp_path)
    monkeypatch.setattr("agent.cli.setup.service.geteuid", lambda: 0)
    return log.read_text


@pytest.fixture
def person(monkeypatch, systemctl):
    """Return a function that simulates a user at a terminal, who answers each question with the next given answer."""
    keyboard, line = os.openpty()

    def seat(*answers, ahead=b""):
        left = iter(answers)

        class Attended(Terminal):
            def ask(self, question, seconds=None):
                os.write(keyboard, answer := next(left))
                return super().ask(question, seconds if answer else seconds / 1000)

        os.write(keyboard, ahead)
        monkeypatch.setattr("agent.cli.setup.steps.open_terminal", lambda **_: contextlib.nullcontext(Attended(line)))

    yield seat
    os.close(keyboard)
    os.close(line)


def registered(file):
    """Return the node's registered endpoint, and assert that its agent will advertise the same one."""
    settings = load_settings(file)
    endpoint = read_watermark(settings.node.state_dir).members[0].endpoint
    assert endpoint == OwnAddress(settings.gossip).endpoint
    return endpoint


def test_with_one_address_a_script_is_asked_nothing_and_nothing_is_started(run, file, systemctl, maps):
    before = file.read_text()
    assert "This host has no maps" in run("init").stderr
    assert (registered(file), file.read_text(), systemctl()) == ("tcp://10.0.0.1:7946", before, "")


def test_with_several_addresses_a_script_must_name_one(run, file, addresses):
    addresses["10.0.1.1"] = "san0"
    result = run("init")
    assert (
        result.exit_code == 2
        and "addresses: 10.0.0.1 (vmbr0), 10.0.1.1 (san0). Use --address" in result.stderr
        and "--address" in result.stderr
    )
    assert "token" in run("join", "nonsense").stderr
    assert run("init", "--address", "10.0.0.1", "--name", "no name").exit_code == 1
    assert run("init", "--address", "10.0.1.1").exit_code == 0
    assert (registered(file), load_settings(file).gossip.join_advertise) == ("tcp://10.0.1.1:7946", "tcp://10.0.1.1:7947")
    assert "already set up" in run("init", "--address", "10.0.0.1").stderr


@pytest.mark.parametrize("setting", ["advertise", "listen"])
def test_an_address_in_the_settings_is_used(run, file, addresses, setting):
    addresses["10.0.1.1"] = "san0"
    file.write_text(f'{file.read_text()}[gossip]\n{setting} = "tcp://10.0.1.1:1"\n')
    assert f"setting gossip.{setting}" in run("init", "--address", "10.0.0.1").stderr
    assert run("init").exit_code == 0 and registered(file) == "tcp://10.0.1.1:1"


@pytest.mark.parametrize(
    ("given", "why"),
    [("10.0.0.1:7946", "must be an IP"), ("10.0.0.2", "not belong to an active interface"), ("2001:db8::1", "would not listen")],
)
def test_a_wrong_address_is_refused(run, file, given, why):
    file.write_text(f'{file.read_text()}[gossip]\nlisten = "tcp://0.0.0.0:7946"\n')
    result = run("init", "--address", given)
    assert result.exit_code == 2 and why in result.stderr and not file.with_name("keys").exists()


@pytest.mark.parametrize(
    ("has_ipv4", "setting", "words"),
    [
        (False, "", []),
        (False, 'listen = "tcp://[::]:7946"', []),
        (True, "", ["--address", "2001:db8::1"]),
        (True, 'advertise = "tcp://[2001:db8::1]:7946"', []),
    ],
)
def test_a_node_with_an_ipv6_address_listens_there_for_peers_and_for_joins(run, file, addresses, has_ipv4, setting, words):
    if not has_ipv4:
        del addresses["10.0.0.1"]
    file.write_text(f"{file.read_text()}[gossip]\n{setting}\n")
    assert run("init", *words).exit_code == 0
    gossip = load_settings(file).gossip
    assert (gossip.listen, gossip.join_listen) == ("tcp://[::]:7946", "tcp://[::]:7947")
    assert (registered(file), OwnAddress(gossip).join_endpoint) == ("tcp://[2001:db8::1]:7946", "tcp://[2001:db8::1]:7947")


@pytest.mark.parametrize(("words", "warns"), [([], True), (["--address", "127.0.0.1"], False)])
def test_a_loopback_address_causes_a_warning_unless_it_was_chosen(run, file, addresses, words, warns):
    addresses.clear()
    assert ("other hosts cannot reach" in run("init", "-q", *words).stderr) == warns
    assert registered(file) == "tcp://127.0.0.1:7946" and "listen" not in file.read_text()


def test_a_user_chooses_an_address_and_sees_the_maps_before_the_offer_to_start(run, file, addresses, person, systemctl):
    addresses["10.0.1.1"] = "san0"
    person(b"\x04", b"\n", b"3\n", b"2\n", b"y\n")
    assert run("init").exit_code == 2
    output = run("init", "--manage").stderr
    assert (
        output.index("2  10.0.1.1 (san0)")
        < output.index("Unmanaged maps remain")
        < output.index("now? [y/N")
        < output.index("The agent is running")
    )
    assert registered(file) == "tcp://10.0.1.1:7946" and "enable --now pathmesh\n" in systemctl()


@pytest.mark.parametrize(
    ("words", "answers", "ahead"), [([], [b"n\n"], b""), ([], [b""], b""), ([], [], b"ls\n"), (["--no-start"], [], b""), (["-q"], [], b"")]
)
def test_nothing_is_started_without_a_yes(run, person, systemctl, words, answers, ahead):
    person(*answers, ahead=ahead)
    assert run("init", *words).exit_code == 0 and "enable" not in systemctl()


@pytest.mark.parametrize(("fails", "status"), [("", 0), ("cat", 2), ("enable", 1), ("is-active", 1)])
def test_a_failed_start_is_reported(run, file, systemctl, fails, status):
    result = run("init", "--start", env={"FAILS": fails})
    assert (result.exit_code, "no way" in result.stderr, file.with_name("keys").exists()) == (status, bool(fails), status != 2)


def test_the_unit_is_not_started_for_other_settings(run, file, systemctl):
    result = run("init", "--start", "--config", shutil.copy(file, f"{file}.other"))
    assert result.exit_code == 2 and "the service reads" in result.stderr and systemctl() == ""


def test_maps_are_listed_with_their_planned_changes(file, monkeypatch):
    async def ask(self, command):
        return "".join(f"36{letter}|mpath{letter}\n" for letter in letters) or "ok\n"

    letters = ""
    settings = load_settings(file).multipath
    assert "Cannot list the maps" in next(preview_map_changes(settings, joined=True))
    monkeypatch.setattr("apply.multipathd.client.MultipathdClient.ask", ask)
    assert "has no maps" in next(preview_map_changes(settings, joined=True))
    letters = "abcdefghij"
    output = "\n".join(preview_map_changes(settings, joined=True))
    assert "mpathh and 2 more\nWhen the agent starts" in output and "the apply writes no file" in output
    assert "the apply writes no file" not in "\n".join(preview_map_changes(replace(settings, accept_renames=True), joined=True))


@pytest.mark.parametrize("marked", ['[t] # mine<\na = "1">\n#a = 2\n[u]\n', '[ t ]<\r\na = "1">\r\n', '#[t]<\n[t]\na = "1"\n>'])
def test_a_file_keeps_its_text_its_mode_and_its_link(file, marked):
    head, new, tail = marked.replace("<", ">").encode().split(b">")
    file.write_bytes(head + tail)
    file.chmod(0o640)
    (link := file.with_name("link")).symlink_to(file)
    with adding_settings(link, "t", {"a": "1"}):
        pass
    assert (file.read_bytes(), file.stat().st_mode & 0o777) == (head + new + tail, 0o640)


def test_a_missing_file_is_created_only_on_success(tmp_path):
    file = tmp_path / "etc/new.toml"
    with pytest.raises(KeyError), adding_settings(file, "t", {"a": "1"}):
        raise KeyError
    assert list(file.parent.iterdir()) == []
    with adding_settings(file, "t", {"a": "1"}):
        pass
    assert file.read_text() == '[t]\na = "1"\n'


@pytest.mark.parametrize("text", ["t = { b = 1 }\n", 'x = """\n[t]\n"""\n'])
def test_a_file_that_would_be_corrupted_is_refused_first(file, text):
    file.write_text(text)
    with pytest.raises(UnavailableError, match="is not written as"), adding_settings(file, "t", {"a": "1"}):
        pytest.fail("it went on")


@pytest.mark.netns
def test_the_kernels_addresses_are_read():
    able = shutil.which("ip") and subprocess.run(["unshare", "--net", "true"], check=False).returncode == 0
    if not able and not os.environ.get("PATHMESH_REQUIRE_NETNS"):
        pytest.skip("no network namespaces")
    made = "ip link add name a type veth peer name b; ip link set dev a up; ip link set lo up; ip address add 10.0.2.1/24 dev b;"
    made += "".join(f"ip address add {each} dev a;" for each in ("10.0.0.1/24", "10.0.1.1/24", "2001:db8::1/64"))
    program = "from agent.base.settings.own_addresses import external_addresses as f; print(*(each.ip for each in f('tcp://[::]:1')))"
    output = subprocess.check_output(["unshare", "--net", "sh", "-ec", f'{made} "$@"', "sh", sys.executable, "-c", program], text=True)
    assert output == "10.0.0.1 10.0.1.1 2001:db8::1\n"


@pytest.mark.parametrize(
    ("shell", "taken", "heard"),
    [
        ('"$@"', False, "2"),
        (': | "$@"', True, "2"),
        (': | "$@"', False, "None"),
        ('"$@" 2>/dev/null', True, "None"),
        ('set -m; "$@" & wait', True, "None"),
    ],
)
def test_the_terminal_is_prompted_only_if_a_user_can_answer(shell, taken, heard):
    program = f"from agent.cli.setup.terminal import open_terminal\nwith open_terminal(stdin_used={taken}) as it: print(it and it.ask('?'))"
    keyboard, line = os.openpty()
    try:
        os.write(keyboard, b"2\n")
        command = ["setsid", "--ctty", "--wait", "sh", "-c", shell, "sh", sys.executable, "-c", program]
        assert subprocess.check_output(command, stdin=line, stderr=line, text=True, timeout=patient(60)).strip() == heard
    finally:
        os.close(keyboard)
        os.close(line)


@pytest.fixture
def proxmox_file(file, tmp_path):
    """Create a drop-in that Proxmox VE generates, and return its path."""
    (tmp_path / "etc" / "conf.d").mkdir(parents=True)
    (path := tmp_path / "etc" / "conf.d" / "pve-multipath.conf").touch()
    return path


def test_monitor_mode_is_saved_together_with_the_address(run, file):
    result = run("init", "--monitor", "--address", "10.0.0.1")
    assert "multipath.mode = monitor" in result.stderr and "changes nothing on this host" in result.stderr
    assert (load_settings(file).multipath.mode, load_settings(file).gossip.advertise) == ("monitor", "tcp://10.0.0.1:7946")


def test_monitor_mode_is_saved_before_the_node_exists(run, file, monkeypatch):
    modes = []
    monkeypatch.setattr("agent.base.statedir.bootstrap.init_cluster", lambda *_: modes.append(load_settings(file).multipath.mode))
    run("init", "--monitor")
    assert modes == ["monitor"]


def test_a_failed_setup_does_not_change_the_mode(run, file, maps):
    before = file.read_bytes()
    assert run("init", "--monitor", "--name", "no name").exit_code == 1
    assert run("join", "nonsense", "--monitor").exit_code == 1
    assert run("init").exit_code == 0
    assert "already set up" in run("init", "--monitor").stderr
    assert file.read_bytes() == before


def test_monitor_mode_is_chosen_where_proxmox_manages_multipath(run, file, proxmox_file):
    assert f"Proxmox VE manages multipath on this host ({proxmox_file} exists)" in run("init").stderr
    assert load_settings(file).multipath.mode == "monitor"


@pytest.mark.parametrize(("options", "setting"), [(["--manage"], ""), ([], 'mode = "manage"\n')])
def test_the_user_can_choose_to_manage_a_proxmox_host(run, file, proxmox_file, options, setting):
    file.write_text(file.read_text() + setting)
    assert run("init", *options).exit_code == 0
    assert stored_mode(file) == "manage"


@pytest.mark.parametrize(
    ("names", "machine", "options", "mode"),
    [
        ([], None, [], "manage"),
        (["root"], None, [], "monitor"),
        (["root"], None, ["--manage"], "manage"),
        (["root"], "/etc/machine-id", [], "manage"),
        (["root"], __file__, [], "monitor"),
    ],
    ids=["no maps", "maps", "option", "managed before", "another host's file"],
)
def test_a_host_with_maps_is_monitored_unless_it_was_managed(run, file, maps, tmp_path, names, machine, options, mode):
    maps += names
    if machine:
        (tmp_path / "etc").mkdir()
        OwnershipFile(tmp_path / "etc/pathmesh-written.json", Path(machine)).write(OwnershipRecord(lines={"36root": "root"}))
    result = run("init", *options)
    assert (stored_mode(file), 'multipath.mode = "manage"' in result.stderr) == (mode, mode == "monitor")


@pytest.mark.parametrize("reply", [None, "multipath-tools v0.9.4\nCLI commands reference:\n"])
def test_a_host_whose_maps_are_unknown_is_monitored(run, file, monkeypatch, reply):
    async def ask(self, command):
        return reply

    if reply:
        monkeypatch.setattr("apply.multipathd.client.MultipathdClient.ask", ask)
    assert "unknown whether this host has maps" in run("init").stderr
    assert stored_mode(file) == load_settings(file).multipath.mode == "monitor"


@pytest.mark.parametrize(("option", "mode"), [("--manage", "monitor"), ("--monitor", "manage")])
def test_an_option_must_not_contradict_the_mode_in_the_settings(run, file, option, mode):
    file.write_text(f'{file.read_text()}mode = "{mode}"\n')
    result = run("init", option)
    assert result.exit_code == 2 and "differs from the setting multipath.mode" in result.stderr


def test_an_installation_without_a_unit_can_print_one(run, file, systemctl, tmp_path, monkeypatch):
    monkeypatch.setattr("agent.cli.setup.unit.UNIT_DIRECTORIES", [tmp_path])
    program = tmp_path / "100% path"
    monkeypatch.setattr(sys, "argv", [str(program)])
    assert run("init", "--print-unit").exit_code == 2
    program.touch(0o755)
    assert f'\nExecStart="{tmp_path}/100%% path" agent\n' in run("init", "--print-unit").stdout
    assert "--print-unit >" in run("init", "--start", env={"FAILS": "cat"}).stderr
    assert not file.with_name("keys").exists()
    assert "--print-unit >" in run("init").stderr
    (tmp_path / "pathmesh.service").touch()
    assert "--print-unit" not in run("init", "--start", env={"FAILS": "cat"}).stderr
