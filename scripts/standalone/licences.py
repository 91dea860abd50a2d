"""The one text with the licences of everything in a standalone build."""

import json
import re
from collections.abc import Iterable, Iterator, Set
from importlib.metadata import Distribution, distributions
from pathlib import Path

from scripts.hostlab.errors import LabError
from scripts.standalone.runtime import Package

_WITHOUT_FILES = {"zstd-static": "in the single file", "libuv": "in uvloop"}
"""The packages whose code is linked into other files."""
_NEEDS_NO_TEXT = frozenset({"blessing"})
"""SQLite is in the public domain."""
_LICENCE_FILE = re.compile(r"licen[cs]e|copying|notice", re.IGNORECASE)
_GPL_PACKAGE = "ld_impl_linux-64"
"""GCC's libraries contain only their exception to the GPL. This package has the licence itself, as COPYING3."""


def licence_text(packages: Iterable[Package], used_files: Set[str], site: Path) -> str:
    """Return the licences of the packages that own `used_files`, and of the wheels in `site`. Raises LabError if one is missing."""
    by_name = {package.name: package for package in packages}
    sections = {}
    for library in sorted(distributions(path=[str(site)]), key=lambda library: (library.name != "pathmesh", library.name.lower())):
        sections[f"{library.name} {library.version}"] = list(_wheel_texts(library))
    for name, package in by_name.items():
        if name in _WITHOUT_FILES or not used_files.isdisjoint(package.files):
            title = " ".join(filter(None, (name, package.version, _WITHOUT_FILES.get(name), f"({package.licence})")))
            texts = [file.read_text(errors="replace") for file in package.licence_files]
            if package.licence.startswith("GPL-3.0"):
                texts += [file.read_text() for file in by_name[_GPL_PACKAGE].licence_files if file.name == "COPYING3"]
            sections[title] = ["This software is in the public domain."] if package.licence in _NEEDS_NO_TEXT else texts
    if missing := [title for title, texts in sections.items() if not texts]:
        raise LabError(f"no licence was found for {', '.join(missing)}")
    parts = ["This build of Pathmesh contains:\n\n" + "".join(f"  {title}\n" for title in sections)]
    parts += [f"{'=' * 100}\n{title}\n{'=' * 100}\n\n" + "\n\n".join(texts) for title, texts in sections.items()]
    return "\n\n".join(parts) + "\n"


def _wheel_texts(library: Distribution) -> Iterator[str]:
    """Yield the licence files of a wheel, and then the components that its bill of materials lists (PEP 770)."""
    files = [file for file in library.files or () if file.parts[0].endswith(".dist-info") and Path(file.locate()).is_file()]
    licences = [file for file in files if _LICENCE_FILE.search("/".join(file.parts[1:]))]
    texts = [f"--- {file}\n\n{Path(file.locate()).read_text(errors='replace')}" for file in licences]
    yield from texts
    for file in files if texts else ():
        if file.parts[1] == "sboms" and file.suffix == ".json":
            components = json.loads(file.read_text()).get("components", ())
            yield "Components:\n" + "".join(f"  {_component(component)}\n" for component in components)


def _component(component: dict) -> str:
    entries = component.get("licenses", ())
    names = [entry.get("expression") or entry["license"].get("id") or entry["license"].get("name", "") for entry in entries]
    return " ".join([component["name"], component.get("version", ""), *(f"({name})" for name in names)])
