"""The test of the Ansible role, with the real ansible-core over ssh. It starts with the role's how-to page."""

import json
import re
import shutil
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from scripts.cluster.sample import LUN_A, LUN_B
from scripts.debian.build import CONFFILE, DebianRelease
from scripts.debian.root import DebianRoot
from scripts.hostlab.cache import TREE
from scripts.hostlab.errors import LabError
from scripts.manual.pages import PageError
from scripts.manual.real_hosts import ANSIBLE
from scripts.manual.runner import run_page

_CLONE = "srv/clone"
_PLAYBOOK = "ansible-playbook -i inventory.yml packaging/ansible/site.yml"
_SIMULATED = {"socket": "/srv/multipathd.sock", "program": "/srv/multipathd", "udev": "off", "storage_tools": "off", "debounce_ms": 200}
_FORGET_NODE = "systemctl stop pathmesh; rm -r /var/lib/pathmesh /etc/pathmesh/keys"
_SNAPSHOT = r"""
    find /etc /var/cache/pathmesh* /var/lib/dpkg/status -path /etc/multipath -prune -o -type f ! -name '*~' \
        -printf '%p %T@\n' 2> /dev/null | sort | sha256sum || true
    systemctl show --property=InvocationID pathmesh; pathmesh config export 2>&1 || true
"""
"""The state that the role may change.

It omits /etc/multipath, which the simulated multipathd writes some time after it starts, and the backup of the settings file, which
Ansible creates before it validates the new file.
"""
_TOKEN = re.compile(r"pmj\d+\.[\w-]{40}")


class RoleTest:
    """The test steps. Each step starts from the state that the previous one left."""

    def __init__(self, hosts: Mapping[str, DebianRoot], packages: Mapping[DebianRelease, Path]) -> None:
        self._hosts, self._packages = hosts, packages

    def run(self, *, quick: bool) -> None:
        """Run the steps and print the result of each. `quick` omits the rarer cases. Raises LabError at the first failure."""
        steps = [self._follow_the_page, self._no_second_cluster, self._add_a_node_in_monitor_mode, self._check_mode]
        if not quick:
            steps += [self._install_the_nvme_unit, self._invalid_files, self._another_cluster, self._reinstalled_first_host]
        for step in (*steps, self._no_token_in_the_journals):
            began, title = time.monotonic(), f"Ansible:{step.__name__.replace('_', ' ')}"
            try:
                step()
            except (LabError, PageError) as error:
                raise LabError(f"{title}: {error}") from error
            print(f"ok  {title} ({time.monotonic() - began:.0f} s)", flush=True)

    def _follow_the_page(self) -> None:
        clone = self._hosts["n1"].path / _CLONE
        shutil.copytree(TREE / "packaging/ansible", clone / "packaging/ansible", dirs_exist_ok=True)
        for directory in ("dist", "group_vars"):
            (clone / directory).mkdir(exist_ok=True)
        for package in self._packages.values():
            shutil.copy(package, clone / "dist")
        variables = {"pathmesh_settings": {"multipath": _SIMULATED}}
        # The simulated multipathd is part of the package, so it may not answer yet when the node is set up.
        (clone / "group_vars/pathmesh.json").write_text(json.dumps({**variables, "pathmesh_mode": "manage"}))

        def run_command(_node: str, command: str) -> tuple[int, str]:
            before = self._snapshot() if "--check" in command else None
            result = self._run("n1", command)
            _require(before is None or before == self._snapshot(), "check mode changed a bare host")
            return result

        run_page(ANSIBLE, run_command)
        (clone / "group_vars/pathmesh.json").write_text(json.dumps(variables))
        self._require_members("n2", {"n1": "admin", "n2": "admin"})
        for name in ("n1", "n2"):
            self._hosts[name].sh("systemctl is-enabled pathmesh; grep vmpool-a /etc/multipath/conf.d/*")
        inventory = clone / "inventory.yml"
        inventory.write_text(inventory.read_text().replace("  vars:", "    n3:\n  vars:"))
        shutil.copytree(clone, self._hosts["n2"].path / _CLONE, dirs_exist_ok=True)

    def _no_second_cluster(self) -> None:
        for name in ("n1", "n2"):
            self._hosts[name].sh("systemctl stop ssh")
        self._hosts["n1"].sh("for socket in /root/.ansible/cp/*; do ssh -O exit -S $socket any || true; done")
        self._play("--limit n1,n3", {"pathmesh_node_role": "admin"}, error="could not be inspected and may be nodes: n1, n2")
        self._hosts["n3"].sh("test ! -e /usr/bin/pathmesh")
        for name in ("n1", "n2"):
            self._hosts[name].sh("systemctl start ssh")

    def _add_a_node_in_monitor_mode(self) -> None:
        """Add n3 alone, on which Proxmox VE seems to manage multipath. Without pipelining, Ansible logs more of its commands."""
        n3 = self._hosts["n3"]
        n3.sh("mkdir -p /etc/multipath/conf.d; touch /etc/multipath/conf.d/pve-test.conf")
        self._play("--limit n3 -vvvv --diff", {"ansible_pipelining": False, "ansible_ssh_pipelining": False}, control="n2")
        self._require_members("n3", {"n1": "admin", "n2": "admin", "n3": "editor"})
        n3.sh(f"grep -x 'mode = \"monitor\"' /{CONFFILE}; ! grep -r vmpool-a /etc/multipath/conf.d")
        n3.sh("rm /etc/multipath/conf.d/pve-test.conf")  # The later steps show that the node keeps its mode.

    def _check_mode(self) -> None:
        before = self._snapshot()
        output = self._play("--check", {}, control="n2")
        _require(output.count("changed=0") == 3, f"check mode reports changes on a finished cluster\n{output}")
        (self._hosts["n1"].path / "srv/new.cfg").write_text(f"wwid: {LUN_B}\n\talias vmpool-b\n")
        output = self._play("--check --diff --limit n1", {"pathmesh_config_file": "/srv/new.cfg", "pathmesh_mode": "monitor"})
        _require("alias vmpool-b" in output and '+mode = "monitor"' in output, f"check mode does not show the changes\n{output}")
        _require(self._snapshot() == before, "check mode changed a node")

    def _install_the_nvme_unit(self) -> None:
        """Install the unit on n2. Its list is empty, so it connects nothing."""
        n2, wanted = self._hosts["n2"], {"pathmesh_nvme_unit": True}
        n2.sh("mkdir -p /etc/may-run/pathmesh-nvme")
        _require("changed=0" not in self._play("--check --limit n2", wanted), "check mode does not report the unit")
        n2.sh("test ! -e /etc/systemd/system/pathmesh-nvme.service")
        self._play("--limit n2", wanted)
        for options, variables in (("--check --limit n2", wanted), ("--limit n2", wanted), ("--limit n2", {})):
            _require("changed=0" in self._play(options, variables), f"{options}: a host with the unit was changed")
        n2.sh("systemctl is-enabled pathmesh-nvme; systemctl is-active pathmesh-nvme")

    def _invalid_files(self) -> None:
        before = self._snapshot()
        self._play("--limit n2", {"pathmesh_settings": {"log": {"level": "loud"}}}, error="log.level")
        (self._hosts["n1"].path / "srv/bad.cfg").write_text(f"wwid: {LUN_A}\n\tno-path-retry often\n")
        self._play("--limit n2", {"pathmesh_config_file": "/srv/bad.cfg"}, error="pathmesh: /srv/bad.cfg: ")
        _require(self._snapshot() == before, "an invalid file changed a host")

    def _another_cluster(self) -> None:
        for cluster, error in (("other", "n3 belongs to the cluster other"), ("san", "different clusters named san")):
            self._hosts["n3"].sh(f"{_FORGET_NODE}; pathmesh init --cluster {cluster} --no-start")
            before = self._snapshot()
            self._play("--limit n3", {"pathmesh_mode": "manage"}, error=error)
            _require(self._snapshot() == before, "a host of another cluster was changed")
        self._hosts["n3"].sh(_FORGET_NODE)

    def _reinstalled_first_host(self) -> None:
        self._hosts["n1"].sh(_FORGET_NODE)
        self._play("--limit n1 -vvv", {}, error="pathmesh node retire n1")
        self._hosts["n1"].sh("test ! -e /var/lib/pathmesh/pathmesh.db")
        self._hosts["n2"].sh("pathmesh node retire n1; pathmesh node retire n3")
        self._play("--limit n1,n2 -vvv --diff", {"pathmesh_mode": "monitor"})
        self._require_members("n1", {"n1": "admin", "n2": "admin"})
        self._hosts["n2"].sh("timeout 30 sh -c 'until pathmesh node ls | grep ^n2.*monitor; do sleep 0.2; done'")  # It was restarted.

    def _no_token_in_the_journals(self) -> None:
        _require(_TOKEN.search(self._hosts["n2"].sh("pathmesh token create")) is not None, "the test does not recognize a token")
        for name, host in self._hosts.items():
            _require(not _TOKEN.search(host.sh("journalctl --no-pager --all")), f"the journal of {name} contains a token")

    def _play(self, options: str, variables: Mapping[str, Any], *, control: str = "n1", error: str = "") -> str:
        """Run the playbook on the host `control`. It must fail with the message `error`, or else succeed."""
        status, output = self._run(control, f"{_PLAYBOOK} {options} -e '{json.dumps(variables)}'")
        _require(bool(status) == bool(error) and error in output, f"{options}: expected {error or 'success'!r}\n{output[-6000:]}")
        return output

    def _run(self, control: str, command: str) -> tuple[int, str]:
        output, _, status = self._hosts[control].sh(f"cd /{_CLONE}; set +e; {command}\necho status=$?").rpartition("status=")
        _require(not _TOKEN.search(output), f"{command}: the output contains a token")
        return int(status), output

    def _snapshot(self) -> list[str]:
        return [host.sh(_SNAPSHOT) for host in self._hosts.values()]

    def _require_members(self, name: str, expected: Mapping[str, str]) -> None:
        members = json.loads(self._hosts[name].sh("pathmesh node members --json"))["members"]
        roles = {member["name"]: member["role"] for member in members if member["state"] == "joined"}
        _require(roles == expected, f"the nodes as seen from {name}: {roles}, but should be {expected}")


def _require(condition: bool, problem: str) -> None:
    if not condition:
        raise LabError(problem)
