"""The build of a Debian package from the wheel. It needs no root, and the build machine may run another release."""

import email.utils
import gzip
import hashlib
import os
import re
import shutil
import sys
import time
import zipfile
from dataclasses import dataclass
from importlib.metadata import distributions
from pathlib import Path
from string import Template

from agent.cli.setup.unit import unit_text
from scripts.cluster.nodes import PATHMESH
from scripts.debian import libraries, manual
from scripts.hostlab.cache import TREE, run
from scripts.reference import settings

FILES = TREE / "packaging/debian"
CONFFILE = "etc/pathmesh/pathmesh.toml"
DOCS = "usr/share/doc/pathmesh"
LINTIAN_OVERRIDES = "usr/share/lintian/overrides/pathmesh"


@dataclass(frozen=True)
class DebianRelease:
    """A Debian release. `bundled` is true if its package includes the Python libraries."""

    name: str
    number: int
    bundled: bool


BOOKWORM, TRIXIE = RELEASES = (DebianRelease("bookworm", 12, bundled=True), DebianRelease("trixie", 13, bundled=False))


def build_wheel(out: Path) -> Path:
    """Build the wheel of this tree into `out`."""
    program = "import sys, hatchling.build; print(hatchling.build.build_wheel(sys.argv[1]))"
    return out / run(sys.executable, "-c", program, out, cwd=TREE).splitlines()[-1]


def debian_version(version: str, release: DebianRelease) -> str:
    """Return a version that dpkg orders as pip orders wheel versions (PEP 440).

    For the same wheel, the package for the later Debian release has the higher version.
    """
    public, plus, local = version.partition("+")
    public = re.sub(r"(?<=\d)(a|b|rc)", r"~\1", public).replace(".dev", "~~dev").replace(".post", "+post")
    return f"{public}{plus}{local}-1~deb{release.number}"


def service_unit() -> str:
    """Return the systemd unit for pip installations, adapted to the package's program path."""
    return unit_text(Path("/usr/bin/pathmesh")).replace("\nDocumentation=", "\nDocumentation=man:pathmesh(1) ")


def build_package(wheel: Path, release: DebianRelease, work: Path, out: Path) -> Path:
    """Build the package for one release into `out`, staging it in the new directory `work`."""
    tree = work / "tree"
    private = tree / "usr/lib/pathmesh"
    with zipfile.ZipFile(wheel) as archive:
        archive.extractall(private)
    shutil.rmtree(private / "pathmesh/docs")  # The package has the manual in DOCS.
    (project,) = distributions(path=[str(private)])
    version, timestamp = debian_version(project.version, release), source_date()
    files = _program_files() | _documents(version, release, timestamp)
    if release.bundled:
        bundled = libraries.bundle(project, private, work / "libraries")
        files[f"{DOCS}/copyright"] += "\nThese libraries are brought along. The authors and the licence of each are in\n"
        files[f"{DOCS}/copyright"] += "/usr/lib/pathmesh/*.dist-info.\n\n" + "".join(f"  {library}\n" for library in bundled)
        files[LINTIAN_OVERRIDES] += (FILES / "bundled.lintian-overrides").read_text()
        architecture, depends = run("dpkg", "--print-architecture").strip(), list(libraries.BUNDLED_DEPENDS)
    else:
        architecture, depends = "all", libraries.debian_depends(project)
    for name, text in files.items():
        _write(tree / name, text)
    _copy_manual(tree / DOCS)
    _write_control_files(tree, version=version, architecture=architecture, depends=", ".join(depends), release=str(release.number))
    deb = out / f"pathmesh_{version}_{architecture}.deb"
    run("dpkg-deb", "--root-owner-group", "-Zxz", "-z1", "--build", tree, deb, env={"SOURCE_DATE_EPOCH": str(timestamp)})
    return deb


def _program_files() -> dict[str, str]:
    return {
        "usr/bin/pathmesh": (FILES / "pathmesh").read_text(),
        "usr/lib/systemd/system/pathmesh.service": service_unit(),
        CONFFILE: settings.example(),
        "usr/share/bash-completion/completions/pathmesh": run(PATHMESH, env={"_PATHMESH_COMPLETE": "bash_source"}),
        "usr/share/zsh/vendor-completions/_pathmesh": run(PATHMESH, env={"_PATHMESH_COMPLETE": "zsh_source"}),
        # Generated on the host, so that it matches the version of click installed there.
        "usr/share/fish/vendor_completions.d/pathmesh.fish": "_PATHMESH_COMPLETE=fish_source pathmesh | source\n",
    }


def _documents(version: str, release: DebianRelease, timestamp: int) -> dict[str, str]:
    pages = manual.man_pages(version.partition("+")[0], time.strftime("%Y-%m-%d", time.gmtime(timestamp)))
    return {f"usr/share/man/man{name[-1]}/{name}.gz": text for name, text in pages.items()} | {
        f"{DOCS}/copyright": (FILES / "copyright").read_text(),
        LINTIAN_OVERRIDES: (FILES / "lintian-overrides").read_text(),
        f"{DOCS}/changelog.Debian.gz": f"pathmesh ({version}) {release.name}; urgency=medium\n\n"
        f"  * Built for Debian {release.number}. CHANGELOG.md has the changes.\n\n"
        f" -- {_maintainer()}  {email.utils.formatdate(timestamp)}\n",
    }


def _copy_manual(target: Path) -> None:
    """Copy the manual with the directory layout of the source tree, so that its links work."""
    for pattern in ("*.md", "docs/**/*", "packaging/README.md", "packaging/pathmesh.*", "packaging/monitoring/*"):
        for path in filter(Path.is_file, TREE.glob(pattern)):
            copy = target / path.relative_to(TREE)
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(path, copy)


def _write_control_files(tree: Path, **fields: str) -> None:
    files = sorted(filter(Path.is_file, (tree / "usr").rglob("*")))
    size = sum(path.stat().st_size // 1024 + 1 for path in files)
    sums = (f"{hashlib.md5(path.read_bytes(), usedforsecurity=False).hexdigest()}  {path.relative_to(tree)}\n" for path in files)
    _write(tree / "DEBIAN/control", Template((FILES / "control").read_text()).substitute(fields, size=size, maintainer=_maintainer()))
    _write(tree / "DEBIAN/md5sums", "".join(sums))
    _write(tree / "DEBIAN/conffiles", f"/{CONFFILE}\n")
    for script in ("preinst", "postinst", "prerm", "postrm"):
        _write(tree / "DEBIAN" / script, (FILES / script).read_text())


def _write(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(gzip.compress(text.encode(), mtime=0) if path.suffix == ".gz" else text.encode())
    path.chmod(0o755 if text.startswith("#!") else 0o644)


def _maintainer() -> str:
    """Return the maintainer from DEBFULLNAME and DEBEMAIL, as Debian's tools do.

    The field requires an address, so the default is one that cannot exist (RFC 2606).
    """
    name, address = email.utils.parseaddr(os.environ.get("DEBEMAIL", ""))
    return f"{os.environ.get('DEBFULLNAME') or name or 'Pathmesh project'} <{address or 'noreply@pathmesh.invalid'}>"


def source_date() -> int:
    """Return the timestamp for all files. It defaults to the commit time, which makes the build reproducible."""
    if given := os.environ.get("SOURCE_DATE_EPOCH"):
        return int(given)
    return int(run("git", "log", "-1", "--format=%ct", cwd=TREE) if (TREE / ".git").exists() else time.time())
