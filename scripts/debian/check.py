"""Lifecycle tests of the packages, from installation to purge, in a minimal root file system of each release."""

import contextlib
import re
import shutil
import time
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor, as_completed
from pathlib import Path

from scripts.cluster.nodes import NotReached
from scripts.debian.ansible_hosts import copy_roots, running_hosts
from scripts.debian.ansible_role import RoleTest
from scripts.debian.build import BOOKWORM, CONFFILE, DOCS, RELEASES, TRIXIE, DebianRelease
from scripts.debian.cluster import PEERS, PackagedCluster
from scripts.debian.manual_steps import follow_apt_instructions, follow_pip_instructions, follow_tour
from scripts.debian.root import DebianRoot, booted, bootstrap_root
from scripts.hostlab.cache import TREE, require_tools, run
from scripts.hostlab.errors import LabError
from scripts.hostlab.packages import Archive
from scripts.manual.pages import parse


def check_packages(packages: Mapping[DebianRelease, Path], work: Path, *, lintian: bool, quick: bool) -> None:
    """Test both packages in parallel under the new directory `work`. Raises LabError or NotReached at the first failure."""
    require_tools(["perl", "unshare", "nsenter", "mount", "ip"], "checking the packages")
    Archive(work / "archive").unpack(["mmdebstrap"], work / "tools")
    with ThreadPoolExecutor() as pool, contextlib.ExitStack() as running:  # The roots stop first, which ends the threads.
        list(pool.map(lambda dist: bootstrap_root(dist.name, work / "tools/usr/bin/mmdebstrap", work / dist.name), RELEASES))
        copy_roots(work)
        trials = []
        for release in RELEASES:
            for target, package in packages.items():
                shutil.copy(package, work / release.name / f"srv/{target.name}.deb")
            _build_older_package(packages[release], work / f"older-{release.name}", work / release.name / "srv/older.deb")
            trials.append(LifecycleTest(running.enter_context(booted(work / release.name)), release))
        results = as_completed(pool.submit(trial.run, lintian=lintian, quick=quick) for trial in trials)
        next(results).result()  # The test of the role uses the core that the faster release leaves idle.
        with running_hosts(work, packages) as hosts:
            RoleTest(hosts, packages).run(quick=quick)
        for future in results:
            future.result()


def _build_older_package(package: Path, tree: Path, output: Path) -> None:
    """Repack a package with a lower version, a different conffile, and a module that the current version lacks."""
    run("dpkg-deb", "--raw-extract", package, tree)
    control = tree / "DEBIAN/control"
    control.write_text(re.sub(r"(?m)^Version: .*", r"\g<0>~older", control.read_text()))
    (tree / CONFFILE).write_text((tree / CONFFILE).read_text() + "# older\n")
    (tree / "usr/lib/pathmesh/gone").mkdir()
    (tree / "usr/lib/pathmesh/gone/__init__.py").touch()
    run("dpkg-deb", "-Znone", "--build", tree, output)


class LifecycleTest:
    """The test steps for one root. Each step starts from the state that the previous one left."""

    def __init__(self, root: DebianRoot, release: DebianRelease) -> None:
        self._root, self._sh, self._release = root, root.sh, release
        self._cluster = PackagedCluster(root)
        self._install_command = f"dpkg --force-confold --install /srv/{release.name}.deb"

    def run(self, *, lintian: bool, quick: bool) -> None:
        """Run the steps and print the result of each. `quick` omits the upgrade to Debian 13, pip and lintian."""
        steps = [self._install, self._cluster_of_three, self._groups_and_completion, self._tour]
        steps += [self._upgrade, self._remove_and_install_again]
        if self._release == BOOKWORM:
            steps += [self._purge] if quick else [self._upgrade_to_debian_13, self._purge]
        else:
            steps += [self._stopped_stays_stopped, self._come_over_from_opt, self._purge, self._follow_the_manual_with_apt]
            if not quick:
                steps.append(self._follow_the_manual_with_pip)
            if lintian and not quick:
                steps.append(self._lintian)
        for step in steps:
            began, title = time.monotonic(), f"Debian {self._release.number}:{step.__name__.replace('_', ' ')}"
            try:
                step()
            except (LabError, NotReached) as error:
                raise LabError(f"{title}: {error}\n{self._sh('journalctl --no-pager --lines=30')}") from error
            print(f"ok  {title} ({time.monotonic() - began:.0f} s)", flush=True)

    def _install(self) -> None:
        self._root.apt("install /srv/older.deb")
        self._sh("pathmesh settings check; systemd-analyze verify --man=no pathmesh.service")
        self._sh("mkdir /srv/stranger; cd /srv/stranger; echo 1/0 > tomllib.py; PYTHONPATH=. pathmesh settings check")
        self._sh("pathmesh --version | grep '^pathmesh [0-9]'; test -s /usr/share/man/man1/pathmesh-lun.1.gz")
        _expect("the unit", self._property("UnitFileState"), "disabled")

    def _cluster_of_three(self) -> None:
        self._cluster.create()
        _expect("the maps", self._cluster.map_names(), {"vm-a", "vm-b"})
        self._sh("pathmesh status; pathmesh dump; pathmesh metrics; pathmesh backup /srv/backup")

    def _groups_and_completion(self) -> None:
        self._sh("useradd -G pathmesh reader; useradd -G pathmesh,pathmesh-admin writer; runuser -u reader pathmesh status")
        self._sh("! runuser -u reader pathmesh lun set vm-b no-path-retry=5")
        self._sh("runuser -u writer pathmesh lun set vm-b no-path-retry=5")
        for words, wanted in (("sto", "storage"), ("lun set vm", "vm-a vm-b"), ("lun add --ali", "--alias")):
            offered = self._sh(
                f". /usr/share/bash-completion/completions/pathmesh; COMP_WORDS=(pathmesh {words}); COMP_CWORD={len(words.split())}; "
                '_pathmesh_completion pathmesh; echo "${COMPREPLY[@]}"'
            )
            _expect(f"the completion of '{words}'", offered, wanted)
        self._cluster.wait_in_sync()

    def _tour(self) -> None:
        follow_tour(self._root)
        self._sh("""test -s "$(pathmesh explain path-failed | sed -n 's/^Manual: *//p')" """)

    def _upgrade(self) -> None:
        with self._expect_lossless_restart():
            self._sh(self._install_command)
        self._sh("test ! -e /usr/lib/pathmesh/gone")

    def _remove_and_install_again(self) -> None:
        with self._expect_lossless_restart():
            self._sh("dpkg --remove pathmesh")
            _expect("the agent", self._property("ActiveState"), "inactive")
            self._sh("test ! -e /usr/lib/pathmesh")
            self._sh(self._install_command)

    def _stopped_stays_stopped(self) -> None:
        self._sh(f"systemctl stop pathmesh; {self._install_command}")
        _expect("the agent", self._property("ActiveState"), "inactive")
        self._sh("systemctl start pathmesh")

    def _upgrade_to_debian_13(self) -> None:
        with self._expect_lossless_restart():
            self._root.use_sources(TRIXIE.name)
            self._root.apt(f"full-upgrade /srv/{TRIXIE.name}.deb")
            self._sh(f"systemctl restart {PEERS}")
        self._sh(
            f"grep ^13 /etc/debian_version; test ! -e /usr/lib/pathmesh/zmq; grep dist-packages/zmq /proc/{self._property('MainPID')}/maps"
        )

    def _come_over_from_opt(self) -> None:
        """Migrate from a pip installation, simulated by a copy of the program with that installation's unit and symlink."""
        self._sh(f"""
            mkdir -p /opt/pathmesh/bin; cp -a /usr/lib/pathmesh /opt/pathmesh/lib; cp /usr/bin/pathmesh /opt/pathmesh/bin
            sed -i s,/usr/lib/pathmesh,/opt/pathmesh/lib, /opt/pathmesh/bin/pathmesh; ln -s /opt/pathmesh/bin/pathmesh /usr/local/bin
            cp /{DOCS}/packaging/pathmesh.service /etc/systemd/system; systemctl reenable pathmesh; systemctl restart pathmesh
        """)
        with self._expect_lossless_restart():
            pid = self._property("MainPID")
            self._sh(f"cp /{CONFFILE} /srv; dpkg --purge pathmesh; cp /srv/pathmesh.toml /{CONFFILE}")
            instructions = self._sh(self._install_command).partition("To switch to the package")[2]
            _expect("the agent from /opt", self._property("MainPID"), pid)
            commands = "\n".join(re.findall(r"(?m)^    (\S.*)", instructions))
            documented = "\n".join(step.command for step in parse((TREE / "docs/getting-started/install.md").read_text()))
            _expect("the manual has the same commands", commands in documented, True)
            self._sh(f"{commands}\nrm -r /opt/pathmesh; test -e /etc/systemd/system/multi-user.target.wants/pathmesh.service")
        self._sh(f"grep -a /usr/bin/pathmesh /proc/{self._property('MainPID')}/cmdline")

    def _purge(self) -> None:
        self._sh(f"systemctl stop {PEERS}; echo '/dev/mapper/vm-b /mnt ext4 noauto 0 0' >> /etc/fstab")
        before = self._multipath_files()
        self._sh("dpkg --purge pathmesh")
        _expect("/etc/multipath", self._multipath_files(), before)
        _expect("the maps", self._cluster.map_names(), {"vm-a", "vm-b"})
        _expect("what is left", self._sh("find /etc /usr /var -name '*pathmesh*' ! -path '/etc/multipath/*' ! -path '/etc/may-run/*'"), "")

    def _follow_the_manual_with_apt(self) -> None:
        follow_apt_instructions(self._root)

    def _follow_the_manual_with_pip(self) -> None:
        follow_pip_instructions(self._root)

    def _lintian(self) -> None:
        self._root.apt("install lintian")
        if output := self._sh(f"runuser -u reader -- lintian --fail-on error /srv/{BOOKWORM.name}.deb /srv/{TRIXIE.name}.deb"):
            print(output)

    @contextlib.contextmanager
    def _expect_lossless_restart(self) -> Iterator[None]:
        state, files, invocation = self._cluster.state(), self._multipath_files(), self._property("InvocationID")
        yield
        _expect("the agent", self._property("ActiveState"), "active")
        _expect("the agent was started anew", self._property("InvocationID") != invocation, True)
        self._cluster.wait_in_sync()
        _expect("the state", self._cluster.state(), state)
        _expect("/etc/multipath", self._multipath_files(), files)
        self._cluster.change()

    def _multipath_files(self) -> str:
        return self._sh(r"find /etc/multipath -type f -printf '%p %i %m %T@\n' -exec sha256sum {} + | sort")

    def _property(self, name: str) -> str:
        return self._sh(f"systemctl show --value --property={name} pathmesh")


def _expect(subject: str, actual: object, expected: object) -> None:
    if actual != expected:
        raise LabError(f"{subject}: {actual!r}, but should be {expected!r}")
