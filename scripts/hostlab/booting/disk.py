"""The disk of a booting guest, in two layers.

The root file system is the lab's ordinary image plus a few packages. It is stored in the lab's cache, and does not depend on
Pathmesh's code. The disk is a copy of it with the package of this source tree installed. It is stored in the tree's `build`
directory, so that several trees on one machine do not replace each other's disks.
"""

import hashlib
import shutil
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from functools import partial
from importlib.metadata import distribution
from pathlib import Path

from scripts.debian import build as debian
from scripts.debian import libraries
from scripts.hostlab import cache, image
from scripts.hostlab.booting import array
from scripts.hostlab.cache import TREE, require_tools, run
from scripts.hostlab.machine import memory_directory
from scripts.hostlab.packages import Archive
from scripts.revisions import extract_revision

ADDED_PACKAGES = ("cryptsetup-bin", "dbus", "ifupdown", "systemd-cryptsetup | systemd (<< 256)", "systemd-sysv")
"""The dpkg relations that a booting guest adds. In Debian 12, the package systemd contains the support for crypttab."""
REMOVED_PACKAGES = ("multipath-tools-boot", "tgt")
"""The packages of the ordinary image that a host with a local boot disk does not have."""
PACKAGE_INPUTS = ("agent", "apply", "gossip", "store", "packaging", "scripts/debian", "pyproject.toml")
"""A change in these files renews the disk. The manual is left out, because no guest reads it."""
SIZE_MIB = 2048
RECIPE = 1
"""Increase this number when a change to this module changes the root file system."""
_CHROOT_ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "DEBIAN_FRONTEND": "noninteractive", "LC_ALL": "C.UTF-8", "TMPDIR": "/tmp"}


def _debian_release(of: str) -> debian.DebianRelease:
    return next(release for release in debian.RELEASES if release.name == of)


def _relations(of: str) -> list[str]:
    """Return the dpkg relations that the root file system must satisfy, including those of Pathmesh's package."""
    if _debian_release(of).bundled:
        return [*ADDED_PACKAGES, *libraries.BUNDLED_DEPENDS]
    return [*ADDED_PACKAGES, *libraries.debian_depends(distribution("pathmesh"))]


def _root_entry(of: str) -> Path:
    return cache.entry_path(f"booting-{of}", RECIPE, image.image(of).directory.name, _relations(of), REMOVED_PACKAGES)


def root_of(of: str) -> Path:
    """Return the root file system of the release `of`, without Pathmesh. It may not be built yet."""
    return _root_entry(of) / "root"


def why_not(of: str) -> str:
    """Return the reason why no booting guest of the release `of` can start, or an empty string."""
    if reason := image.why_not(of):
        return reason
    is_built = _root_entry(of).is_dir() and array.is_built()
    return "" if is_built else f"the booting guest is not built for {of}: ./scripts/lab build --booting"


def build(releases: Sequence[str], say: image.Say) -> None:
    """Build the missing root file systems, the images that they derive from, and the array. Needs root. Raises LabError."""
    image.build(releases, say)
    require_tools(["debugfs", "chroot", "unshare", "mount"], "building the booting guest")
    array.build()
    for of in releases:
        _build_root(of, say)


def _build_root(of: str, say: image.Say) -> None:
    target, began = _root_entry(of), time.monotonic()
    if target.is_dir():
        say(f"{of}: {target} is up to date")
        return
    say(f"{of}: adding the packages of a booting guest …")
    cache.build_entry(target, lambda directory: _make_root(of, directory))
    say(f"{of}: built {target} in {time.monotonic() - began:.0f} s")


def _make_root(of: str, directory: Path) -> None:
    root, work = directory / "root", directory / "work"
    root.mkdir()
    run("debugfs", "-R", "rdump / .", image.image(of).disk, cwd=root)
    for name in ("tmp", "var/tmp"):
        (root / name).chmod(0o1777)  # debugfs drops the sticky bit.
    for name in (image.PYTHON_SITE, "lost+found"):
        shutil.rmtree(root / name)
    install(root, Archive(work, of).download_for(root, _relations(of)), *(f"{name}-" for name in REMOVED_PACKAGES))
    shutil.rmtree(work)


def install(root: Path, packages: Sequence[Path], *removals: str) -> None:
    """Install package files in `root` with its own apt, without starting services or reaching a network."""
    staging, policy = root / "tmp/packages", root / "usr/sbin/policy-rc.d"
    staging.mkdir()
    for package in packages:
        shutil.copy(package, staging)
    policy.write_text("#!/bin/sh\nexit 101\n")
    policy.chmod(0o755)
    script = (
        "mount -t proc proc /proc && mount -t tmpfs dev /dev && mknod -m 666 /dev/null c 1 3 && "
        "apt-get install -qq --purge -oDpkg::Use-Pty=0 -oDpkg::Options::=--force-unsafe-io -oDir::Cache=/tmp/packages "
        '/tmp/packages/*.deb "$@"'
    )
    (staging / "archives/partial").mkdir(parents=True)
    run("unshare", "--mount", "--net", "chroot", root, "sh", "-c", script, "sh", *removals, env=_CHROOT_ENVIRONMENT)
    policy.unlink()
    shutil.rmtree(staging)


def build_package(of: str, out: Path) -> Path:
    """Build the Debian package of this source tree for the release `of` into `out`, and return its file."""
    with tempfile.TemporaryDirectory(prefix="pathmesh-package-") as work:
        return debian.build_package(debian.build_wheel(Path(work)), _debian_release(of), Path(work), out)


def installed(of: str) -> image.Image:
    """Return the kernel and the disk with this source tree's package. Builds them if the code has changed. Raises LabError."""
    name = cache.entry_path(f"installed-{of}", _root_entry(of).name, SIZE_MIB, source_digest()).name
    return image.Image(cache.build_entry(TREE / "build/lab" / name, partial(make_disk, of, root_of(of), build_package)))


def installed_revision(of: str, revision: str) -> image.Image:
    """Return the kernel and the disk with the package of an earlier revision. Raises LabError, or OSError for an unknown revision."""
    name = cache.entry_path(f"earlier-{of}", _root_entry(of).name, SIZE_MIB, revision).name
    make = partial(make_disk, of, root_of(of), partial(_build_earlier_package, revision))
    return image.Image(cache.build_entry(TREE / "build/lab" / name, make))


def _build_earlier_package(revision: str, of: str, out: Path) -> Path:
    """Build a revision's package with its own scripts, so that it also has its own unit and maintainer scripts."""
    extract_revision(revision, out / "source", compiled=False)
    program = "import sys, pathlib, scripts.hostlab.booting.disk as disk; print(disk.build_package(sys.argv[1], pathlib.Path(sys.argv[2])))"
    return Path(run(sys.executable, "-c", program, of, out, cwd=out / "source").splitlines()[-1])


def source_digest() -> str:
    """Return a hash of the code in this source tree that a guest runs."""
    digest = hashlib.sha256()
    for name in PACKAGE_INPUTS:
        for path in sorted([TREE / name, *(TREE / name).rglob("*")]):
            if path.is_file() and "__pycache__" not in path.parts:
                digest.update(f"{path.relative_to(TREE)}\0".encode() + path.read_bytes())
    return digest.hexdigest()


def make_disk(of: str, base: Path, build_package: Callable[[str, Path], Path], directory: Path) -> None:
    """Write the kernel and a disk to `directory`. The disk is a copy of the root file system `base` with the built package."""
    target = image.Image(directory)
    shutil.copy2(image.image(of).kernel, target.kernel)
    # In memory, the copy takes a second, and none of its files is ever written to a disk.
    with tempfile.TemporaryDirectory(prefix="pathmesh-disk-", dir=memory_directory(target.directory, SIZE_MIB // 4)) as work:
        root = Path(work) / "root"
        run("cp", "-a", base, root)
        install(root, [build_package(of, Path(work))])
        write_disk(root, target)


def write_disk(root: Path, target: image.Image) -> None:
    """Create the disk of `target` from the directory `root`."""
    run("mke2fs", "-q", "-t", "ext4", "-O", "^metadata_csum", "-d", root, target.disk, f"{SIZE_MIB}M")
