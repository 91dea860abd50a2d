"""The programs and shared libraries of the build: they must need only glibc 2.28, and load no code from outside the build.

The build's own libraries get private names. Otherwise a module of the host's name service, or its libudev, would be linked with the
build's OpenSSL or zlib, because the loader reuses a library that has the same name. LD_LIBRARY_PATH is never needed.
"""

import os
import re
import shutil
from pathlib import Path
from typing import NamedTuple

from scripts.hostlab.cache import run
from scripts.hostlab.errors import LabError
from scripts.standalone.runtime import GLIBC_MINOR, Runtime

GLIBC = frozenset({"ld-linux-x86-64.so.2", "libc.so.6", "libdl.so.2", "libm.so.6", "libpthread.so.0", "librt.so.1", "libutil.so.1"})
_KEEP_THEIR_NAMES = frozenset({"libgcc_s.so.1", "libstdc++.so.6"})
"""A process must have only one of each, and glibc loads the first by its name. Their newer versions can replace the older ones."""
_PRIVATE_PREFIX = "libpathmesh-"


class Links(NamedTuple):
    """What the loader reads in a file."""

    needed: list[str]
    search_path: list[str]
    glibc_minor: int


def elf_files(tree: Path) -> list[Path]:
    def is_elf(file: Path) -> bool:
        with file.open("rb") as stream:
            return stream.read(4) == b"\x7fELF"

    return [file for file in sorted(tree.rglob("*")) if file.is_file() and is_elf(file)]


def links_of(file: Path) -> Links:
    text = run("readelf", "--wide", "--dynamic", "--version-info", file, env={"LC_ALL": "C"})
    search_path = [entry for entries in re.findall(r"\(R(?:UN)?PATH\).*\[(.*)\]", text) for entry in entries.split(":")]
    versions = map(int, re.findall(r"Name: GLIBC_2\.(\d+)", text))
    return Links(re.findall(r"\(NEEDED\).*\[(.*)\]", text), search_path, max(versions, default=0))


def add_libraries(tree: Path, runtime: Runtime) -> set[str]:
    """Strip all files, and copy the libraries that they need into `tree`/lib. Return their paths within the runtime."""
    pending, copied = elf_files(tree), set[str]()
    of_wheels = {file.name for file in pending}
    while pending:
        file = pending.pop()
        links, changes = links_of(file), list[str]()
        for name in sorted(set(links.needed) - GLIBC - of_wheels):
            source = runtime.prefix / "lib" / name
            if not source.exists():
                raise LabError(f"{file.relative_to(tree)} needs {name}, which is no part of glibc", "add its package to runtime.WANTED")
            target = tree / "lib" / (name if name in _KEEP_THEIR_NAMES else _PRIVATE_PREFIX + name.removeprefix("lib"))
            changes += ["--replace-needed", name, target.name] if target.name != name else []
            if not target.exists():
                shutil.copyfile(source, target)
                copied.add(f"lib/{source.resolve().name}")
                pending.append(target)
        changes += ["--set-soname", file.name] if file.name.startswith(_PRIVATE_PREFIX) else []
        if not _is_repaired(file, links):
            run("strip", "--strip-unneeded", file)
        if changes:
            run(runtime.prefix / "bin/patchelf", *changes, file)
        if (own := _within(tree, file, links.search_path)) != links.search_path:
            change = ["--force-rpath", "--set-rpath", ":".join(own)] if own else ["--remove-rpath"]
            run(runtime.prefix / "bin/patchelf", *change, file)
    return copied


def _is_repaired(file: Path, links: Links) -> bool:
    """Return whether auditwheel has rewritten the file, which `strip` can then damage."""
    return file.parent.suffix == ".libs" or any(entry.endswith(".libs") for entry in links.search_path)


def _within(tree: Path, file: Path, search_path: list[str]) -> list[str]:
    """Return the directories of a search path that are inside the build. Another user might create any other one."""
    relative = [entry for entry in search_path if entry.partition("/")[0] == "$ORIGIN"]
    return [entry for entry in relative if Path(os.path.normpath(entry.replace("$ORIGIN", str(file.parent)))).is_relative_to(tree)]


def verify(tree: Path) -> None:
    """Raise LabError if a file needs a newer glibc or another library of the host, or searches for one outside the build."""
    files = elf_files(tree)
    available = GLIBC | {file.name for file in files}
    for file in files:
        links, name = links_of(file), file.relative_to(tree)
        if links.glibc_minor > GLIBC_MINOR:
            raise LabError(f"{name} needs glibc 2.{links.glibc_minor}, but the build must run on 2.{GLIBC_MINOR}")
        if missing := set(links.needed) - available:
            raise LabError(f"{name} needs {', '.join(sorted(missing))} from the host")
        if _within(tree, file, links.search_path) != links.search_path:
            raise LabError(f"{name} searches for libraries outside the build: {':'.join(links.search_path)}")
