"""Guest images, one per Debian release: its tools, Pathmesh's runtime dependencies, and a User-Mode Linux kernel.

Everything is downloaded from the machine's own package sources. The kernel is a program from the machine's own release. The code
under test is not in the image, because a guest gets it from the host at boot. An image is therefore rebuilt only when the package
list, the dependencies or the release change.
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
from scripts.hostlab.cache import TREE, require_tools, run
from scripts.hostlab.errors import LabError
from scripts.hostlab.packages import Archive, network_options, release, sources, sources_of

RELEASES = ("bookworm", "trixie")
"""The Debian releases whose tools are tested: 12 and 13, the bases of Proxmox VE 8 and 9."""
PACKAGES = (
    "busybox", "dmsetup", "e2fsprogs", "initramfs-tools", "iproute2", "iputils-ping", "kmod", "lvm2", "multipath-tools",
    "multipath-tools-boot", "open-iscsi", "procps", "psmisc", "python3", "strace", "systemd", "tgt", "udev", "util-linux",
)  # fmt: skip
SIZE_MIB = 1024
"""The size of a guest's disk. The file is sparse."""
RECIPE = 1
"""Increase this number when a change to this module changes the images."""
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
"""The directory of Pathmesh's dependencies in the guests."""

Say = Callable[[str], None]


@dataclass(frozen=True)
class Image:
    """The files needed to boot a guest. The initramfs is needed only if the root file system is on a LUN."""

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
    """Return Pathmesh's runtime dependencies from pyproject.toml."""
    project = tomllib.loads((TREE / "pyproject.toml").read_text())["project"]
    return [str(requirement) for requirement in project["dependencies"]]


def usual() -> str:
    """Return the default guest release: the machine's own if it is a tested one, otherwise the newest."""
    host_release = release()
    return host_release if host_release in RELEASES else RELEASES[-1]


def image(of: str = "") -> Image:
    """Return the image of the release `of` (or the default one), which may not be built yet.

    Raises LabError if the machine has no package sources.
    """
    of = of or usual()
    texts = [path.read_text() for path in (*initramfs.SCRIPTS.values(), *sources())]
    parts = (RECIPE, PACKAGES, SIZE_MIB, BOOT, dependencies(), release(), texts)
    return Image(cache.entry_path(f"guest-{of}", *parts))


def why_not(of: str = "") -> str:
    """Return the reason why no guest of the release `of` (or the default one) can start, or an empty string."""
    if os.geteuid() != 0:
        return "the lab's networks need root"
    try:
        require_tools(["ip"], "the lab's networks")
        target = image(of)
    except LabError as error:
        return error.message
    return "" if target.directory.is_dir() and processor.is_built() else f"the lab is not built{of and f' for {of}'}: ./scripts/lab build"


def build(releases: Sequence[str] = RELEASES, say: Say = lambda _line: None) -> None:
    """Build the missing images in parallel. Needs root and writes only to the cache directory. Raises LabError."""
    processor.build()
    with ThreadPoolExecutor(len(releases)) as pool:
        for future in [pool.submit(_build, of, say) for of in releases]:
            future.result()


def _build(suite: str, say: Say) -> None:
    target = image(suite)
    if target.directory.is_dir():
        say(f"{suite}: {target.directory} is up to date")
        return
    if os.geteuid() != 0:
        raise LabError("building the lab needs root", "it makes a root file system; the result is used as root, too")
    require_tools(["apt-get", "apt-config", "dpkg-deb", "perl", "mke2fs", "chroot", "unshare", "mount"], "building the lab")
    began = time.monotonic()
    cache.build_entry(target.directory, lambda directory: _make(suite, directory, say))
    say(f"{suite}: built {target.directory} in {time.monotonic() - began:.0f} s")


def _make(suite: str, directory: Path, say: Say) -> None:
    work, root = directory / "work", directory / "work" / "root"
    tools = work / "tools"
    tools.mkdir(parents=True)
    say(f"{suite}: fetching the kernel and the bootstrap tool …")
    Archive(work / "archive").unpack(["mmdebstrap", "user-mode-linux"], tools)
    shutil.copy2(tools / "usr/bin/linux.uml", directory / "linux.uml")
    say(f"{suite}: making a root file system of {len(PACKAGES)} packages …")
    bootstrap(suite, tools, root, PACKAGES)
    modules = next((tools / "usr/lib/uml/modules").iterdir())
    shutil.copytree(modules, root / "lib/modules" / modules.name, symlinks=True)
    run("chroot", root, "depmod", modules.name)
    say(f"{suite}: adding the agent's dependencies …")
    install_dependencies(root)
    finish(root, BOOT)
    initramfs.build_initramfs(root, directory / "linux.uml", modules.name, directory / "initramfs")
    say(f"{suite}: writing the image …")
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
    """Install Pathmesh's dependencies in the root file system `root`."""
    install_wheels(root, PYTHON_SITE, dependencies())


def install_wheels(root: Path, site: str, requirements: Sequence[str]) -> None:
    """Install packages in `root / site` with the guest's Python, this environment's pip and this machine's pip configuration.

    As a result, pip selects wheels that fit the guest and still finds this machine's indexes and certificates.
    """
    import pip

    run_python(
        root, Path(pip.__file__).parent, "install",
        "--quiet", "--disable-pip-version-check", "--no-cache-dir", "--only-binary=:all:", "--target", root / site, *requirements,
    )  # fmt: skip


def run_python(root: Path, *arguments: str | Path) -> None:
    """Run the Python of the root file system `root` on this machine's file system, through the loader of `root`."""
    loaders = sorted(root.glob("lib*/ld-linux*.so.*")) or sorted(root.glob("usr/lib*/ld-linux*.so.*"))
    interpreters = sorted(root.glob("usr/bin/python3.[0-9]*[0-9]"))
    if not loaders or not interpreters:
        raise LabError("the root file system has no Python of a known shape")
    loader = loaders[0].resolve() if not loaders[0].is_symlink() else _resolve_in_root(root, loaders[0])
    libraries = ":".join(str(path) for path in sorted(root.glob("usr/lib/*-linux-gnu")))
    environment = {"PYTHONHOME": str(root / "usr"), "PYTHONNOUSERSITE": "1", "PYTHONPATH": ""}
    run(loader, "--library-path", libraries, interpreters[-1], "-B", *arguments, env=environment)


def _resolve_in_root(root: Path, link: Path) -> Path:
    """Return the target of a symlink, treating `root` as the root directory."""
    target = link.readlink()
    return root / target.relative_to("/") if target.is_absolute() else link.parent / target


def finish(root: Path, first_process: str) -> None:
    """Install the script that runs as the first process, and delete the files that no guest needs."""
    boot = root / "sbin" / "lab-boot"
    boot.write_text(first_process)
    boot.chmod(0o755)
    (root / "lab").mkdir()
    (root / "etc/apt/apt.conf.d/99mmdebstrap").unlink(missing_ok=True)
    for leftover in ("var/lib/apt/lists", "var/cache/apt", "usr/share/doc", "usr/share/locale", "usr/share/man"):
        shutil.rmtree(root / leftover, ignore_errors=True)
