"""The scenarios of whole clusters. The everyday situations are the same on each transport."""

import random
from functools import partial

from scripts.comparison.helpers import helper
from scripts.comparison.recording import Recorder
from scripts.comparison.scenarios.scenario import Scenario
from scripts.comparison.scenarios.site import SETTLED_SECONDS, Site, running

TRANSPORTS = {"fc": "pure-fc", "iscsi": "me5-iscsi", "nvme": "nvme-tcp"}
OTHER_SETUPS = ("ontap-svms", "ibm-fc", "3par", "group-address", "nas", "direct-sas", "two-arrays", "stretched", "npiv", "mixed-hosts")
MANY_LUNS = 120
"""Ten times as many as the demo has."""


def ports(setup: str, recorder: Recorder) -> None:
    with running(recorder, setup) as site:
        hosts = site.hosts
        site.ask("healthy")
        hosts.fail(hosts.array_ports[0].name)
        site.step("an array port fails")
        hosts.fail(*(port.name for port in hosts.host_ports("n2")))
        site.step("n2 loses all its ports too")
        hosts.restore()
        hosts.fail(hosts.host_ports("n1")[0].name, vanish=True)
        problems = site.step("only a port of n1 is gone", SETTLED_SECONDS)
        site.cluster.run("accept", problems[0]["id"], "--reason", "intended")
        site.step("the loss is accepted", brief=True)


def maintenance(setup: str, recorder: Recorder) -> None:
    with running(recorder, setup) as site:
        hosts = site.hosts
        serviced = hosts.wiring.controllers[0]
        site.cluster.run("san", "label", *site.ports_of(serviced), "--controller", "serviced")
        site.cluster.wait(SETTLED_SECONDS)
        start = ("san", "maintenance", "serviced", "on", "--expires", "2h")
        if site.cluster.run(*start, check=False).returncode:
            site.cluster.run(*start, "--even-if-unsafe")
        hosts.fail(serviced)
        site.step("a controller is down for maintenance", brief=True)
        hosts.fail(hosts.array_ports[-1].name)
        site.step("a port of its partner fails")
        hosts.restore()
        site.cluster.run("san", "maintenance", "serviced", "off")
        site.step("all ports have returned", SETTLED_SECONDS, brief=True)
        hosts.fail(hosts.wiring.fabrics[0])
        site.step("a fabric fails", brief=True)


def volumes(setup: str, recorder: Recorder) -> None:
    with running(recorder, setup) as site:
        hosts = site.hosts
        added = hosts.export()
        hosts.grow("vm-02")
        site.step("one volume is added and one has grown", brief=True)
        hosts.unmap(added)
        site.step("the unused volume is removed", brief=True)
        hosts.fail("vm-01")
        hosts.unmap("vm-03")
        site.step("one used volume fails and one is removed")
        for command in ("lun retire {} --dead --dry-run", "lun resize {} --dry-run"):
            recorder.command(site.run, command.format(hosts.wwids["vm-01"]))
        hosts.fail(*hosts.wiring.arrays)
        site.step("the array fails", brief=True)


def nvme_standby(recorder: Recorder) -> None:
    with running(recorder, TRANSPORTS["nvme"]) as site:
        for step, state in (("one path is not optimized", "non-optimized"), ("one path is inaccessible", "inaccessible")):
            files = list(recorder.directory.glob("n*/*.host/sys/class/nvme-subsystem/nvme-subsys0/nvme0/*/ana_state"))
            assert files, "the simulated hosts have no ANA states"
            for file in files:
                file.write_text(f"{state}\n")
            site.wait(SETTLED_SECONDS)
            site.ask(step, brief=state != "inaccessible")


def nodes(recorder: Recorder) -> None:
    with running(recorder, TRANSPORTS["fc"]) as site:
        cluster = site.cluster
        cluster.stop("n2", "agent")
        cluster.stop("n3", "host")
        site.step("an agent and a multipathd have stopped", SETTLED_SECONDS)
        cluster.run("node", "maintenance", "n2", "on")
        site.step("the stopped node is in maintenance", brief=True)
        cluster.start("n2", "agent")
        cluster.start("n3", "host")
        cluster.isolate("n3")
        for node, retries in (("n1", 6), ("n3", 24)):
            cluster.run("lun", "set", "vm-01", f"no-path-retry={retries}", on=node)
        cluster.isolate(None)
        site.step("two changes conflict")
        recorder.formats(site.run, "conflicts", statuses=(0, 1, 4))


def local_files(recorder: Recorder) -> None:
    with running(recorder, TRANSPORTS["fc"]) as site:
        text = 'defaults {\npolling_intervall 5\n}\nblacklist {\nwwid ".*"\n}\n'
        (recorder.directory / "n1/etc/conf.d/local.conf").write_text(text)
        site.step("a file has a typing error and a blacklist")
        checks = site.cluster.get("/v1/audit")["checks"]
        warnings = [warning["id"] for check in checks for warning in check["warnings"]]
        site.cluster.run("audit", "accept", *warnings, "--reason", "intended")
        site.step("the warnings are accepted", brief=True)
        recorder.formats(site.run, "accept --list")


def single_paths(recorder: Recorder) -> None:
    with running(recorder, TRANSPORTS["fc"], iops=200) as site:
        hosts = site.hosts
        hosts.slow(hosts.array_ports[0].name)
        site.step("a port is slow", 2 * SETTLED_SECONDS, brief=True)
        hosts.down = [*hosts.paths("n1", "vm-01", "offline")[:1], *hosts.paths("n2", "vm-02", "refused")]
        site.step("one path is offline, and the array refuses a LUN to one node")


def io_errors(recorder: Recorder) -> None:
    # No simulated host can show these faults. This helper replaces the reader that would find them.
    with helper("running_site")() as stand_in:
        site = Site(recorder, stand_in.cluster, stand_in.hosts, lambda: stand_in.inbox)
        for kind in ("failing writes", "damaged file system"):
            helper("MAP_FAULTS")[kind](stand_in, random.Random(kind))
        site.step("writes fail, and a file system is damaged", 2 * SETTLED_SECONDS)


def other_setup(setup: str, recorder: Recorder) -> None:
    with running(recorder, setup) as site:
        site.ask("healthy", brief=True)
        # Where a controller's ports move to its partner, its failure alone would change nothing.
        site.hosts.fail(site.hosts.wiring.controllers[0], site.hosts.array_ports[-1].name)
        site.step("a controller and a port fail", brief=True)


def many_luns(setup: str, recorder: Recorder) -> None:
    with running(recorder, setup, nodes=2, luns=MANY_LUNS) as site:
        site.ask("healthy", brief=True)
        site.hosts.fail(site.hosts.array_ports[0].name, "vm-01")
        site.step("an array port and a volume fail", brief=True)


def _on_each_transport() -> list[Scenario]:
    situations = {
        "ports": (ports, "Array and host ports fail, and a loss is accepted"),
        "maintenance": (maintenance, "A port fails during the maintenance of a controller, and then a fabric"),
        "volumes": (volumes, "Volumes are added, grown, removed and lost"),
    }
    return [
        Scenario(f"{transport}-{name}", f"{description} ({setup}).", partial(play, setup))
        for transport, setup in TRANSPORTS.items()
        for name, (play, description) in situations.items()
    ]


SCENARIOS = [
    *_on_each_transport(),
    Scenario("nvme-standby", "The paths of one NVMe controller are not optimized, and then inaccessible.", nvme_standby),
    Scenario("nodes", "An agent and a multipathd stop, and two changes conflict.", nodes),
    Scenario("local-files", "A host has a faulty multipath file, and its warnings are accepted.", local_files),
    Scenario("single-paths", "Paths are slow, offline or refused.", single_paths),
    Scenario("io-errors", "Writes fail, and a file system is damaged.", io_errors),
    *(Scenario(f"san-{setup}", f"A controller and a port fail ({setup}).", partial(other_setup, setup)) for setup in OTHER_SETUPS),
    Scenario("large-fc", f"A port and a volume fail, on hosts with {MANY_LUNS} maps.", partial(many_luns, TRANSPORTS["fc"])),
    Scenario("large-nvme", f"A port and a volume fail, on hosts with {MANY_LUNS} namespaces.", partial(many_luns, TRANSPORTS["nvme"])),
]
