"""A host that boots with nvme-cli's units, on the kernel's NVMe/TCP target. All tests share one lab, and each undoes its setups."""

import contextlib
import json
from collections import Counter

import pytest

from agent.cluster.diagnosis.cause_hints import REFUSED_HINT
from apply.cells.audit.layers import DOES_NOT_RETURN, RETURNS, Kind
from scripts.cluster.nodes import wait_for
from scripts.hostlab import qemu
from scripts.hostlab.booting.host import Boot
from scripts.hostlab.lab import running
from scripts.hostlab.node import begin
from scripts.hostlab.nvme.array import ADDRESSES, KEY
from scripts.hostlab.nvme.lab import NvmeLab
from scripts.hostlab.nvme.target import PORTS
from store.codes.audit.mounts import MOUNT_MISSING_AFTER_BOOT
from store.codes.hints import commands_in
from tests.host.path_reasons import problems_with_paths, repairs_in, wait_step
from tests.host.reboots.nvme import BOOTS, KEYED_ID, NvmeBench, Setup
from tests.host.requirements import skip_or_fail

pytestmark = pytest.mark.nightly

SECONDS = 90
DIRECT_USE_SECONDS = 150
"""The longest time until the use of a path device is reported. Two scans must find it, and they are 50 seconds apart."""
IDENTITY, TIMEOUTS = "*/address */hostnqn */hostid", "*/ctrl_loss_tmo */reconnect_delay"
SHORT_TIMEOUT = "--reconnect-delay 2 --ctrl-loss-tmo 10"
ALERTS, WAIT_LOG = "/run/pathmesh/alerts", "/run/wait.log"


@pytest.fixture(scope="module", autouse=True)
def real_host():
    """Skip without the QEMU image. The tests do not need the lab's other images."""
    skip_or_fail(qemu.why_not())


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with running(tmp_path_factory.mktemp("nvme") / "lab", ["n1"], kind=NvmeLab) as lab, contextlib.ExitStack() as stack:
        stack.callback(lab.host(1).hang_up)
        lab.host(1).guest.write("/usr/local/bin/save-alert", f"#!/bin/sh\ncat >> {ALERTS}\n")
        lab.host(1).guest.run("chmod 755 /usr/local/bin/save-alert")
        lab.host(1).alerts = {"program": "/usr/local/bin/save-alert", "gather_seconds": 1}
        begin(lab.hosts)
        yield lab


@pytest.fixture
def bench(lab):
    bench = NvmeBench(lab.host(1), lab.array)
    yield bench
    print(bench.host.guest.run("nvme list-subsys; journalctl -b -n 40", check=False).out)
    bench.reset()


def wait_state(bench, name, state, paths=None):
    def reached():
        row = bench.host.get(f"/v1/luns/{bench.subsystems[name].nqn}")["nodes"][bench.host.name]
        return row["state"] == state and paths in (None, row["paths"]["expected"])

    wait_for(f"{name} is {state}", reached, SECONDS, 1)


@pytest.mark.parametrize(
    "setup",
    [
        Setup("given-up", f"connect_bound {SHORT_TIMEOUT}"),
        Setup("key-typed", f"connect_with_key {SHORT_TIMEOUT}", keyed=True),
        Setup("key-stored", f"connect_with_key {SHORT_TIMEOUT}; store_with_key", keyed=True),
    ],
    ids=lambda setup: setup.name,
)
def test_the_printed_command_restores_a_path_that_was_given_up(bench, setup):
    host = bench.host
    bench.make(setup)
    wait_state(bench, setup.name, "healthy", paths=2)
    host.run("audit", "--refresh", check=False)  # On a busy guest, the short timeout may end before the agent has read the settings.
    # With a stored key, nvme-cli takes the timeouts from the file.
    settings = f"cd /sys/class/nvme && cat {IDENTITY} {'' if setup.name == 'key-stored' else TIMEOUTS} | sort"
    before = host.guest.run(settings).out

    bench.set_ports(setup.name, 1, up=False)
    hint = wait_step(host, f"--nqn={bench.subsystems[setup.name].nqn}")
    print(hint)
    assert "must work first" in hint and KEY not in hint and "pathmesh accept" not in hint
    bench.set_ports(setup.name, 1, up=True)
    assert host.guest.run("ls /sys/class/nvme").out.count("nvme") == 1, "the kernel has deleted the controller"

    command, *options = repairs_in(hint)
    assert options == (["--dhchap-secret"] if setup.name == "key-typed" else [])
    host.guest.run(" ".join([command, *(f"{option} {KEY}" for option in options)]))
    wait_state(bench, setup.name, "healthy", paths=2)
    assert host.guest.run(settings).out == before


def restart_controller(bench, name, port, *, is_given_up):
    """Follow one step of the manual's firmware upgrade. The controllers are named after the subsystem and their port."""
    host, guest, subsystem = bench.host, bench.host.guest, bench.subsystems[name]
    own, other = (f"{name}-{number}" for number in sorted(PORTS, key=lambda number: number != port))

    def wait_for_output(words):
        return wait_for(f"the wait prints {words!r}", lambda: words in (log := guest.read(WAIT_LOG)) and log, SECONDS, 1)

    def has_lost_controller():
        return "controller-lost" in host.get(f"/v1/luns/{subsystem.nqn}")["nodes"][host.name]["reasons"]

    host.run("san", "maintenance", own, "on", "--even-if-unsafe", "--expires", "1h")
    try:
        guest.write(WAIT_LOG, "")
        guest.start(["sh", "-c", f"pathmesh san ok-to-stop {other} --wait --after {own} --settle 5 --max-wait 300; echo exit $?"], WAIT_LOG)
        wait_for_output("has not gone down yet")
        bench.array.change(subsystem, lambda target: target.set_ana_state(port, "inaccessible"))
        wait_for_output(f"{own} is down")
        bench.set_ports(name, port, up=False)
        wait_for("the controller is reported as lost", has_lost_controller, SECONDS, 1)
        log = wait_for_output("`nvme connect ") if is_given_up else ""
        bench.array.change(subsystem, lambda target: target.set_ana_state(port, "optimized"))
        bench.set_ports(name, port, up=True)
        if is_given_up:
            [command] = {command for command in commands_in(log) if command.startswith("nvme connect ")}
            assert command in wait_step(host, "nvme connect ") and "exit" not in guest.read(WAIT_LOG)
            guest.run(command)
        assert "exit 0" in wait_for_output("exit ")
    finally:
        print(guest.read(WAIT_LOG))
        host.run("san", "maintenance", own, "off")


@pytest.mark.parametrize("name", ["reconnected", "pasted"])
def test_the_firmware_upgrade_sends_no_alert_and_is_one_incident_for_each_controller(bench, name):
    host, guest, is_given_up = bench.host, bench.host.guest, name == "pasted"

    def failures():
        """Return the number of failures in each incident. A port that an earlier test has stopped continues its incident."""
        return Counter({(item["id"], item["planned"]): item["failures"] for item in host.get("/v1/incidents")["incidents"]})

    def alerts():
        return [json.loads(line) for line in guest.run(f"cat {ALERTS}", check=False).out.splitlines()]

    subsystem = bench.subsystems[name] = bench.array.add_subsystem(name, namespaces=2)
    bench.run(name, f"connect {SHORT_TIMEOUT if is_given_up else '--reconnect-delay 2'}")
    wait_state(bench, name, "healthy", paths=2)
    host.run("audit", "--refresh", check=False)  # The agent must have read the settings of the connections.
    for port, address in zip(PORTS, ADDRESSES, strict=True):
        host.run("san", "label", f"{address}:{subsystem.service}", "--controller", f"{name}-{port}")
    wait_for("earlier alerts are resolved", lambda: all(alert["kind"] == "resolved" for alert in alerts()[-1:]), SECONDS, 1)
    earlier_alerts, earlier = alerts(), failures()
    for restarts, port in enumerate(PORTS, 1):
        restart_controller(bench, name, port, is_given_up=is_given_up)
        new = failures() - earlier
        assert [(is_planned, count) for (_, is_planned), count in new.items()] == [(True, 1)] * restarts, new
    print(host.run("events", "--since", "10m").out, *alerts(), sep="\n")
    assert alerts() == earlier_alerts


def test_a_volume_stays_dead_when_its_namespace_returns_as_a_new_device(bench):
    host, guest = bench.host, bench.host.guest
    write = "dd if=/dev/zero of=/srv/replaced/file bs=4k count=1 oflag=direct conv=fsync"
    bench.make(Setup("replaced", f"connect {SHORT_TIMEOUT}; use_volume; sync"))
    wait_state(bench, "replaced", "healthy", paths=2)
    host.run("audit", "--refresh", check=False)  # The agent must have seen the users of the old device.
    bench.set_ports("replaced", *PORTS, up=False)
    wait_for("the kernel has deleted both controllers", lambda: not guest.run("ls /sys/class/nvme").out.strip(), SECONDS, 1)
    wait_state(bench, "replaced", "failed")
    bench.set_ports("replaced", *PORTS, up=True)
    bench.run("replaced", "connect")

    wait_step(host, "deactivate the logical volumes")
    assert guest.run(write, check=False).code != 0
    guest.run("systemctl restart pathmesh", seconds=300)
    host.hang_up()
    host.wait_ready()
    wait_step(host, "deactivate the logical volumes")
    assert host.run("check", check=False).code == 2
    report = host.run("audit", "-o", "json", check=False).json()
    # `host.run` runs the client outside the guest, but this command must read the guest's files.
    local = guest.run("pathmesh audit --local -o json 2> /dev/null", check=False, seconds=2 * SECONDS).json()
    assert "yes" not in (report["answers"]["failover"]["answer"], local["answers"]["failover"]["answer"])
    assert "removed a disk below replaced-" in str(report["checks"])
    assert "removed a disk below replaced-" in str(local["checks"])
    guest.run("umount /srv/replaced && vgchange -an replaced && vgchange -ay replaced && mount /srv/replaced", seconds=2 * SECONDS)
    guest.run(write)
    wait_for("no problem is left", lambda: "namespace-replaced" not in json.dumps(host.get("/v1/status")["problems"]), SECONDS, 1)
    wait_state(bench, "replaced", "healthy")


def test_a_file_system_that_an_outage_has_unmounted_is_reported(bench):
    host, guest = bench.host, bench.host.guest

    def is_reported():
        return MOUNT_MISSING_AFTER_BOOT in json.dumps(host.get("/v1/status")["problems"])

    bench.make(Setup("unmounted", f"connect {SHORT_TIMEOUT}; use; systemctl daemon-reload; umount $MOUNT; systemctl start $MOUNT; sync"))
    wait_state(bench, "unmounted", "healthy", paths=2)
    host.run("audit", "--refresh", check=False)  # The agent must have seen the mount.
    bench.set_ports("unmounted", *PORTS, up=False)
    wait_for("systemd has unmounted it", lambda: guest.run("mountpoint -q /srv/unmounted", check=False).code, SECONDS, 1)
    bench.set_ports("unmounted", *PORTS, up=True)
    bench.run("unmounted", "connect")
    wait_state(bench, "unmounted", "healthy", paths=2)
    wait_for("the mount is missing", is_reported, SECONDS, 1)
    guest.run("systemctl restart pathmesh", seconds=300)
    host.hang_up()
    host.wait_ready()
    wait_step(host, "`mount /srv/unmounted`")
    assert host.run("check", check=False).code == 2
    guest.run("mount /srv/unmounted")
    wait_for("the problem has ended", lambda: not is_reported(), SECONDS, 1)

    # An orderly detach leaves nothing behind. That needs the watcher of the mount table, under the agent's unit.
    nqn = bench.subsystems["unmounted"].nqn
    host.run("audit", "--refresh", check=False)
    guest.run(f"umount /srv/unmounted && nvme disconnect -n {nqn}")
    wait_for("the subsystem is no longer expected", lambda: nqn not in json.dumps(host.get("/v1/status")), SECONDS, 1)
    host.run("audit", "--refresh", check=False)
    assert not is_reported()


def test_an_inaccessible_port_is_one_problem_that_points_to_the_array(bench):
    subsystem = bench.subsystems["refused"] = bench.array.add_subsystem("refused", namespaces=3)  # a single path gets no cause
    bench.run("refused", "connect")
    wait_state(bench, "refused", "healthy", paths=2)
    bench.array.change(subsystem, lambda target: target.set_ana_state(2, "inaccessible"))
    try:
        wait_step(bench.host, REFUSED_HINT.text)
        assert len([problem for problem in bench.host.get("/v1/status")["problems"] if subsystem.nqn in problem["ids"]]) == 1
    finally:
        bench.array.change(subsystem, lambda target: target.set_ana_state(2, "optimized"))


def test_the_cure_for_a_second_host_nqn_keeps_the_first(bench):
    """The setup `keyed` shows that the file which the cure describes survives a reboot."""
    for setup in (Setup("first-name", "connect"), Setup("second-name", "connect_with_key; use", keyed=True)):
        bench.make(setup)
        wait_state(bench, setup.name, "healthy", paths=2)
    layers = causes(bench.audit()["second-name"])
    assert {layer["kind"] for layer in layers} == {Kind.CONTROLLER, Kind.HOST_NQN}
    assert all("leave /etc/nvme/hostnqn" in layer["cure"] and KEYED_ID in layer["cure"] for layer in layers)


def test_the_details_have_a_command_for_each_controller_that_was_given_up_before_it_was_learned(bench):
    host, timeouts = bench.host, "--reconnect-delay 2 --ctrl-loss-tmo 20"
    setups = (Setup("new", f"connect {timeouts}"), Setup("new-keyed", f"connect_with_key {timeouts}", keyed=True))

    def all_commands():
        paths = [path for problem in problems_with_paths(host) for path in problem["paths"]]
        caveats = {command: path["caveats"].get(command, "") for path in paths for command in path["commands"]}
        return caveats if len(caveats) == 4 else None

    host.run("defaults", "unset", "learn-window")
    try:
        for setup in setups:
            bench.make(setup)
            wait_state(bench, setup.name, "healthy")
        host.run("audit", "--refresh", check=False)
        for setup in setups:
            bench.set_ports(setup.name, *PORTS, up=False)
        commands = wait_for("each controller has its command", all_commands, SECONDS, 1)
    finally:
        host.run("defaults", "set", "learn-window=0")
    assert sum("needs a key" in caveat for caveat in commands.values()) == 2
    for setup in setups:
        bench.set_ports(setup.name, *PORTS, up=True)
    for command, caveat in commands.items():
        host.guest.run(f"{command} --dhchap-secret {KEY}" if caveat else command)
    for setup in setups:
        wait_state(bench, setup.name, "healthy", paths=2)


def test_a_subsystem_is_not_lost_when_native_multipath_is_turned_off(bench):
    host = bench.host
    reload = "umount -q /srv/*; nvme disconnect-all; udevadm settle; modprobe -r nvme_tcp nvme_fabrics nvme_core && modprobe nvme_core"
    bench.make(Setup("plain", "connect"))
    wait_state(bench, "plain", "healthy", paths=2)
    try:
        host.guest.run(f"{reload} multipath=N && modprobe nvme_tcp", seconds=SECONDS)
        bench.run("plain", "connect; use")
        wait_step(host, "nvme_core.multipath=N", DIRECT_USE_SECONDS)
        assert not [problem for problem in host.get("/v1/status")["problems"] if problem["severity"] == "error"]
    finally:
        host.guest.run(f"{reload} && modprobe nvme_tcp", seconds=SECONDS)


def lvm_processes(guest):
    """Return the PID of each LVM process that the agent has started."""
    lines = guest.run("ps -o pid=,args= $(cat /sys/fs/cgroup/system.slice/pathmesh.service/cgroup.procs)").out.splitlines()
    return {line.split()[0] for line in lines if "lvm" in line}


def test_the_agent_answers_while_a_logical_volume_hangs(bench):
    host, guest = bench.host, bench.host.guest
    bench.make(Setup("hanging", "connect --reconnect-delay 2 --ctrl-loss-tmo=-1; use_volume"))
    wait_state(bench, "hanging", "healthy", paths=2)
    bench.set_ports("hanging", *PORTS, up=False)
    try:
        guest.start(["sh", "-c", "dd if=/dev/zero of=/srv/hanging/file bs=4k count=1 conv=fsync && touch /run/written"], "/dev/null")
        guest.start(["sh", "-c", "lvm pvs && touch /run/listed"], "/dev/null")
        wait_state(bench, "hanging", "failed")
        earlier = lvm_processes(guest)  # A query that began before the agent knew of the outage waits too.
        for restart in (False, True):
            if restart:
                guest.run("systemctl restart pathmesh", seconds=300)
                host.hang_up()
                host.wait_ready()
            for command in ("audit --refresh", "lun scan"):
                result = host.run(*command.split(), check=False, seconds=SECONDS)
                assert "pathmesh:" not in result.err
                assert "I/O is waiting" in json.dumps(host.get("/v1/status")["problems"])
            assert lvm_processes(guest) <= earlier
        assert guest.run("pathmesh audit --local --strict", check=False, seconds=2 * SECONDS).code != 0
        assert not guest.exists("/run/written") and not guest.exists("/run/listed")
    finally:
        bench.set_ports("hanging", *PORTS, up=True)
    wait_for("the write and LVM have finished", lambda: guest.exists("/run/written") and guest.exists("/run/listed"), SECONDS, 1)
    wait_state(bench, "hanging", "healthy")


def causes(user):
    """Return the layers that decide the result of a mount that does not pass."""
    return [layer for layer in user["layers"] if layer["result"] == user["result"] != RETURNS]


def wait_until_returning(bench, names):
    def results():
        users = bench.audit()
        print({name: (user["result"], causes(user)) for name, user in users.items()})
        return all(users[name]["result"] == RETURNS for name in names)

    wait_for(f"the audit passes {names}", results, SECONDS, 5)


@pytest.mark.parametrize("boot", BOOTS, ids=lambda boot: boot.name)
def test_the_audit_agrees_with_a_reboot(bench, boot):
    for setup in boot.setups:
        bench.make(setup)
    bench.host.guest.run("systemctl daemon-reload; sync")
    for setup in boot.setups:
        wait_state(bench, setup.name, "healthy", paths=2)
    users = bench.audit()
    print(json.dumps({name: (user["result"], causes(user)) for name, user in users.items()}, indent=1))

    if boot.ends_in is Boot.EMERGENCY:  # Without _netdev, the shutdown may stop the network first, and then hang in the unmount.
        bench.host.guest.run("umount /srv/no-netdev")
    assert bench.host.reboot() is boot.ends_in
    sound = [setup.name for setup in boot.setups if setup.result == RETURNS]
    assert bench.works() == {setup.name: setup.name in sound for setup in boot.setups}
    for setup in boot.setups:
        user = users[setup.name]
        assert user["result"] == setup.result, setup.name
        assert not setup.layer or setup.layer in [layer["kind"] for layer in causes(user)], setup.name

    if boot.has_cure:
        [(name, user)] = users.items()
        for cure in dict.fromkeys(layer["cure"] for layer in causes(user) if layer["result"] == DOES_NOT_RETURN):
            for command in commands_in(cure):
                output = bench.host.guest.run(command).out
                if command.startswith("nvme discover "):  # the cure says in words where its options belong
                    assert bench.subsystems[name].nqn in output
                    bench.host.guest.run(f"echo {command.removeprefix('nvme discover ')} >> /etc/nvme/discovery.conf")
        assert bench.host.reboot() is Boot.MULTI_USER
        assert bench.works() == {name: True}
        sound = [name]
    if sound:
        wait_until_returning(bench, sound)
