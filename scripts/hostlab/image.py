"""The images that guests boot, one a release of Debian: its tools, and our runtime dependencies, on a User-Mode Linux kernel.

Everything comes from where the machine's own packages come from; the kernel is a program of the machine's own release. The code that is
tested is not in the image: a guest gets it from the host when it boots, so an image is built anew only if the list of packages, our
dependencies or the release changed.
"""

import os
import shutil
import time
import tomllib
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from scripts.hostlab import cache, initramfs, processor
from scripts.hostlab.cache import TREE, need, run
from scripts.hostlab.errors import LabError
from scripts.hostlab.packages import Archive, network_options, release, sources, sources_of

RELEASES = ("bookworm", "trixie")
"""The releases of Debian whose tools are tested: 12 and 13, on which Proxmox VE 8 and 9 stand."""
PACKAGES = (
    "busybox", "dmsetup", "e2fsprogs", "initramfs-tools", "iproute2", "iputils-ping", "kmod", "lvm2", "multipath-tools",
    "multipath-tools-boot", "open-iscsi", "procps", "psmisc", "python3", "strace", "tgt", "udev", "util-linux",
)  # fmt: skip
SIZE_MIB = 1024
"""Of the guests' disk; the file is sparse."""
RECIPE = 1
"""Raised by whoever changes this module so that its images come out otherwise."""
BOOT = """\
#!/bin/sh
# The first process: fetch what the host offers, and go on with it.
export PATH=/usr/sbin:/usr/bin:/sbin:/bin
mount -t proc proc /proc
for word in $(cat /proc/cmdline); do case $word in lab.share=*) share=${word#lab.share=};; esac; done
mount -t hostfs -o "${share:?}" none /lab
exec sh /lab/guest/init
"""
PYTHON_SITE = "opt/pathmesh"
"""Where our dependencies are in the guests."""

Say = Callable[[str], None]


@dataclass(frozen=True)
class Image:
    """The files that a guest needs; the last one only if its root is on a LUN."""

    directory: Path

    @property
    def kernel(self) -> Path:
        return self.directory / "linux.uml"

    @property
    def disk(self) -> Path:
        return self.directory / "base.ext4"

    @property
    def initramfs(self) -> Path:
        return self.directory / "initramfs"


def dependencies() -> list[str]:
    """What our code needs at run time."""
    project = tomllib.loads((TREE / "pyproject.toml").read_text())["project"]
    return [str(each) for each in project["dependencies"]]


def usual() -> str:
    """The release of guests for which none is named: the machine's own, if it is one of those that are tested."""
    own = release()
    return own if own in RELEASES else RELEASES[-1]


def image(of: str = "") -> Image:
    """Where the image of a release is, built or not; of the usual one if none is named. LabError if the machine has no package sources."""
    of = of or usual()
    texts = [path.read_text() for path in (*initramfs.SCRIPTS.values(), *sources())]
    parts = (RECIPE, PACKAGES, SIZE_MIB, BOOT, dependencies(), release(), texts)
    return Image(cache.entry(f"guest-{of}", *parts))


def why_not(of: str = "") -> str:
    """Why no guest of this release, or the usual one, can be started here; empty if nothing is missing."""
    if os.geteuid() != 0:
        return "the lab's networks need root"
    try:
        need(["ip"], "the lab's networks")
        found = image(of)
    except LabError as fault:
        return fault.message
    return "" if found.directory.is_dir() and processor.is_built() else f"the lab is not built{of and f' for {of}'}: ./scripts/lab build"


def build(releases: Sequence[str] = RELEASES, say: Say = lambda _line: None) -> None:
    """Build the images that are not there, side by side. Needs root; touches nothing outside the cache directory. Raises LabError."""
    processor.build()
    with ThreadPoolExecutor(len(releases)) as pool:
        for done in [pool.submit(_build, of, say) for of in releases]:
            done.result()


def _build(of: str, say: Say) -> None:
    found = image(of)
    if found.directory.is_dir():
        say(f"{of}: {found.directory} is up to date")
        return
    if os.geteuid() != 0:
        raise LabError("building the lab needs root", "it makes a root file system; the result is used as root, too")
    need(["apt-get", "apt-config", "dpkg-deb", "perl", "mke2fs", "chroot", "unshare", "mount"], "building the lab")
    began = time.monotonic()
    cache.build(found.directory, lambda directory: _make(of, directory, say))
    say(f"{of}: built {found.directory} in {time.monotonic() - began:.0f} s")


def _make(of: str, directory: Path, say: Say) -> None:
    work, root = directory / "work", directory / "work" / "root"
    tools = work / "tools"
    tools.mkdir(parents=True)
    say(f"{of}: fetching the kernel and the bootstrap tool …")
    Archive(work / "archive").unpack(["mmdebstrap", "user-mode-linux"], tools)
    shutil.copy2(tools / "usr/bin/linux.uml", directory / "linux.uml")
    say(f"{of}: making a root file system of {len(PACKAGES)} packages …")
    bootstrap(of, tools, root, PACKAGES)
    modules = next((tools / "usr/lib/uml/modules").iterdir())
    shutil.copytree(modules, root / "lib/modules" / modules.name, symlinks=True)
    run("chroot", root, "depmod", modules.name)
    say(f"{of}: adding the agent's dependencies …")
    install_dependencies(root)
    finish(root, BOOT)
    initramfs.make(root, directory / "linux.uml", modules.name, directory / "initramfs")
    say(f"{of}: writing the image …")
    run("mke2fs", "-q", "-t", "ext4", "-O", "^has_journal,^metadata_csum", "-d", root, "-L", "lab", directory / "base.ext4", f"{SIZE_MIB}M")
    shutil.rmtree(work)


def bootstrap(of: str, tools: Path, root: Path, packages: Sequence[str]) -> None:
    """Create a root file system of the release `of` with these packages. `tools` contains the unpacked mmdebstrap."""
    options = [f"--aptopt={line.rstrip(';')}" for line in network_options()]
    program = tools / "usr/bin/mmdebstrap"
    run(
        "perl", program, "--quiet", "--mode=root", "--variant=minbase", "--format=directory", f"--include={','.join(packages)}",
        *options, of, root, *sources_of(of, tools),
    )  # fmt: skip


def install_dependencies(root: Path) -> None:
    """Install our dependencies by the guest's own Python, with this environment's pip and this machine's pip configuration.

    The guest's interpreter is started by the guest's loader on this machine's file system: so pip picks what fits the guest, and still
    finds the indexes and certificates that it finds here.
    """
    import pip

    loaders = sorted(root.glob("lib*/ld-linux*.so.*")) or sorted(root.glob("usr/lib*/ld-linux*.so.*"))
    interpreters = sorted(root.glob("usr/bin/python3.[0-9]*[0-9]"))
    if not loaders or not interpreters or pip.__file__ is None:
        raise LabError("the root file system has no Python of a known shape")
    loader = loaders[0].resolve() if not loaders[0].is_symlink() else _inside(root, loaders[0])
    libraries = ":".join(str(path) for path in sorted(root.glob("usr/lib/*-linux-gnu")))
    run(
        loader, "--library-path", libraries, interpreters[-1], "-B", Path(pip.__file__).parent, "install",
        "--quiet", "--disable-pip-version-check", "--no-cache-dir", "--only-binary=:all:", "--target", root / PYTHON_SITE, *dependencies(),
        env={"PYTHONHOME": str(root / "usr"), "PYTHONNOUSERSITE": "1", "PYTHONPATH": ""},
    )  # fmt: skip


def _inside(root: Path, link: Path) -> Path:
    """Where a link of the root file system points to, in it."""
    aim = link.readlink()
    return root / aim.relative_to("/") if aim.is_absolute() else link.parent / aim


def finish(root: Path, first_process: str) -> None:
    """Install the script that runs as the first process, and delete the files that no guest needs."""
    boot = root / "sbin" / "lab-boot"
    boot.write_text(first_process)
    boot.chmod(0o755)
    (root / "lab").mkdir()
    (root / "etc/apt/apt.conf.d/99mmdebstrap").unlink(missing_ok=True)
    for leftover in ("var/lib/apt/lists", "var/cache/apt", "usr/share/doc", "usr/share/locale", "usr/share/man"):
        shutil.rmtree(root / leftover, ignore_errors=True)
