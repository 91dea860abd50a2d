"""The files that `./scripts/package --standalone` writes."""

import gzip
import hashlib
import platform
import shutil
import stat
import struct
import tarfile
import tempfile
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

from agent.base.standalone import Standalone
from scripts.debian.build import build_wheel, source_date
from scripts.hostlab.cache import require_tools, run
from scripts.hostlab.errors import LabError
from scripts.standalone import elf, runtime
from scripts.standalone.tree import KIND_FILE, LICENCES, SITE, assemble, compile_program

NAME = "pathmesh-linux-x86_64"
_ENTRY = struct.Struct("<IIQ")
"""`struct entry` of unpack.c."""
_ONLY_IN_THE_ARCHIVE = ("share", f"{SITE}/pathmesh/docs")
"""The file's directory is gone before an admin could open a path that a hint names."""


class Outputs(NamedTuple):
    """The results of a build."""

    file: Path
    archive: Path
    licences: Path
    checksums: Path

    @classmethod
    def inside(cls, out: Path) -> "Outputs":
        return cls(out / NAME, out / f"{NAME}.tar.gz", out / f"{NAME}.licences.txt", out / "SHA256SUMS")


def check_machine() -> None:
    """Raise LabError if this machine lacks something that the build needs."""
    if (platform.system(), platform.machine()) != ("Linux", "x86_64"):
        raise LabError(f"the standalone build needs Linux on x86-64, but this is {platform.system()} on {platform.machine()}")
    require_tools(["cc", "strip", "readelf"], "the standalone build")
    if not runtime.is_cached() and shutil.which("micromamba") is None:
        raise LabError("micromamba not found: the standalone build downloads its Python with it", "install micromamba, and add it to PATH")


def build(out: Path) -> Outputs:
    """Build this source tree into `out`. Earlier results are deleted first. Raises LabError."""
    check_machine()
    outputs, tools = Outputs.inside(out), runtime.install()
    out.mkdir(exist_ok=True)
    for path in outputs:
        path.unlink(missing_ok=True)
    with tempfile.TemporaryDirectory(prefix="pathmesh-standalone-") as directory:
        work = Path(directory)
        tree, staged = work / "tree", Outputs.inside(work / "out")
        version = assemble(tree, build_wheel(work), tools, work)
        (tree / KIND_FILE).write_text(f"{Standalone.FILE}\n")
        write_file(tree, staged.file, tools)
        elf.verify(staged.file.parent)
        (tree / KIND_FILE).write_text(f"{Standalone.ARCHIVE}\n")
        run(tree / "bin/pathmesh", "--version")
        write_archive(tree, staged.archive, version)
        shutil.copyfile(tree / LICENCES, staged.licences)
        staged.checksums.write_text("".join(f"{_digest([path])}  {path.name}\n" for path in staged[:3]))
        for source, target in zip(staged, outputs, strict=True):
            shutil.move(source, target)
    return outputs


def _mode(path: Path) -> int:
    is_program = path.parent.name in ("bin", "libexec") and path.name == "pathmesh"
    return 0o755 if is_program or path.is_dir() else 0o644


def _digest(files: Iterable[Path]) -> str:
    digest = hashlib.sha256()
    for file in files:
        digest.update(file.read_bytes())
    return digest.hexdigest()


def write_payload(tree: Path, target: Path, zstd: Path) -> None:
    """Write `tree` in the format that unpack.c reads."""
    with tempfile.NamedTemporaryFile() as plain:
        for path in sorted(tree.rglob("*")):
            relative = path.relative_to(tree)
            if not any(map(relative.is_relative_to, _ONLY_IN_THE_ARCHIVE)):
                kind, content = (stat.S_IFDIR, b"") if path.is_dir() else (stat.S_IFREG, path.read_bytes())
                plain.write(_ENTRY.pack(kind | _mode(path), len(bytes(relative)), len(content)) + bytes(relative) + content)
        plain.write(bytes(_ENTRY.size))
        plain.flush()
        run(zstd, "-q", "-12", "--check", plain.name, "-o", target)


def write_file(tree: Path, target: Path, tools: runtime.Runtime) -> None:
    """Write the program that unpacks and runs `tree`."""
    with tempfile.TemporaryDirectory() as directory:
        packed = Path(directory, "payload.zst")
        write_payload(tree, packed, tools.prefix / "bin/zstd")
        zstd = ("-idirafter", tools.prefix / "include", tools.prefix / "lib/libzstd.a", "-pthread")
        compile_program(tools, "unpack.c", target, f"-DPAYLOAD_BYTES={packed.stat().st_size}", *zstd)
        with target.open("ab") as stream:
            stream.write(packed.read_bytes())


def write_archive(tree: Path, target: Path, version: str) -> None:
    """Write the archive. The name of its directory differs for each content, so that no build is unpacked over another one."""
    paths, timestamp = sorted(tree.rglob("*")), source_date()
    top = Path(f"pathmesh-{version.partition('+')[0]}-{_digest(filter(Path.is_file, paths))[:8]}")
    with gzip.GzipFile(target, "wb", compresslevel=6, mtime=0) as stream, tarfile.open(fileobj=stream, mode="w") as archive:
        for path in (tree, *paths):
            member = tarfile.TarInfo(str(top / path.relative_to(tree)))
            member.mode, member.mtime, member.uname, member.gname = _mode(path), timestamp, "root", "root"
            if path.is_dir():
                member.type = tarfile.DIRTYPE
                archive.addfile(member)
                continue
            member.size = path.stat().st_size
            with path.open("rb") as content:
                archive.addfile(member, content)
