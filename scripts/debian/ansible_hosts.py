"""Three hosts for the test of the Ansible role: copies of the bare roots, with ssh, on a private network."""

import contextlib
import shutil
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from scripts.cluster.nodes import Node
from scripts.cluster.sample import write_luns
from scripts.debian.build import BOOKWORM, TRIXIE, DebianRelease
from scripts.debian.root import DebianRoot, booted
from scripts.hostlab.cache import run

ADDRESSES = {"n1": "192.0.2.11", "n2": "192.0.2.12", "n3": "192.0.2.13"}
_RELEASES = {"n1": TRIXIE, "n2": BOOKWORM}
"""Both hosts are also control nodes, each with its release's ansible-core. Host n3 is a copy of n2."""
_SIMULATED_HOST_UNIT = """\
[Service]
ExecStart=/usr/bin/pathmesh simulate-host --socket /srv/multipathd.sock --etc-dir /etc/multipath --luns /srv/luns.toml \
--program /srv/multipathd
"""
_ANSIBLE_SETTINGS = """\
[defaults]
host_key_checking = false
interpreter_python = auto_silent
[ssh_connection]
pipelining = true
usetty = false
"""
"""The roots have no pseudo-terminals."""


def copy_roots(work: Path) -> None:
    """Copy the bare roots in `work`. Call this before anything is installed in them."""
    for name, release in _RELEASES.items():
        run("cp", "-a", work / release.name, work / name)


@contextlib.contextmanager
def running_hosts(work: Path, packages: Mapping[DebianRelease, Path]) -> Iterator[dict[str, DebianRoot]]:
    """Boot the copies and yield them by name. Pathmesh is not installed, but its dependencies are downloaded."""
    with ThreadPoolExecutor() as pool, contextlib.ExitStack() as running:
        hosts = {name: running.enter_context(booted(work / name)) for name in _RELEASES}
        list(pool.map(lambda name: _install_tools(hosts[name], packages[_RELEASES[name]]), _RELEASES))
        run("cp", "-a", work / "n2", work / "n3")
        hosts["n3"] = running.enter_context(booted(work / "n3"))
        hosts["n1"].sh("ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519; cp /root/.ssh/{id_ed25519.pub,authorized_keys}")
        _connect(hosts)
        for name, host in hosts.items():
            if name != "n1":
                shutil.copytree(work / "n1/root/.ssh", host.path / "root/.ssh", dirs_exist_ok=True)
            _configure(name, host)
        yield hosts


def _install_tools(host: DebianRoot, package: Path) -> None:
    # Compiling all of ansible-core would take longer than compiling the modules that the test uses.
    host.sh("dpkg-divert --no-rename --divert /usr/bin/py3compile.real /usr/bin/py3compile; ln -s /bin/true /usr/bin/py3compile")
    host.apt("install python3-apt openssh-server ansible-core")
    host.sh("rm /usr/bin/py3compile; dpkg-divert --rename --remove /usr/bin/py3compile; mkdir -p -m 700 /root/.ssh")
    shutil.copy(package, host.path / "srv/package.deb")
    host.sh("apt-get -qy --no-install-recommends --download-only install /srv/package.deb nvme-cli; rm /srv/package.deb", online=True)


def _connect(hosts: Mapping[str, DebianRoot]) -> None:
    """Connect the hosts through a bridge in the network namespace of n1."""

    def ip(name: str, arguments: str) -> None:
        run("nsenter", f"--target={hosts[name].pid}", "--net", "ip", *arguments.split())

    ip("n1", "link add eth0 type bridge")
    for name, host in hosts.items():
        if name != "n1":
            ip("n1", f"link add to-{name} up master eth0 type veth peer name eth0 netns {host.pid}")
        ip(name, f"address add {ADDRESSES[name]}/24 dev eth0")
        ip(name, "link set eth0 up")


def _configure(name: str, host: DebianRoot) -> None:
    write_luns(Node(name, host.path / "srv", (0, 0, 0)))
    (host.path / "etc/hosts").write_text("127.0.0.1 localhost\n" + "".join(f"{address} {peer}\n" for peer, address in ADDRESSES.items()))
    (host.path / "etc/systemd/system/simulated-host.service").write_text(_SIMULATED_HOST_UNIT)
    (host.path / "root/.ansible.cfg").write_text(_ANSIBLE_SETTINGS)
    # The hosts have no route to the archive. The time stamp marks their package lists as fresh.
    host.sh(f"""
        hostname {name}; touch /var/lib/apt/lists; rm -f /run/nologin; mkdir -p /etc/may-run/ssh /etc/systemd/system/pathmesh.service.wants
        ln -s ../simulated-host.service /etc/systemd/system/pathmesh.service.wants/
        systemctl daemon-reload; systemctl start ssh
    """)
