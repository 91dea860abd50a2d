"""A pinned version of axe-core, fetched once from its official npm package into the user's cache."""

import hashlib
import os
import shutil
import subprocess
import tarfile
import tempfile
from pathlib import Path
from typing import Literal

import pytest
from playwright.sync_api import Page

from scripts.cluster.patience import patient

VERSION = "4.14.2"
SHA256 = "e371a5d1ea99627ab4c1a55c4bcea983e309887f5e86d91472c28a56c84f4d5c"
MORE_RULES = {name: {"enabled": True} for name in ("target-size", "label-content-name-mismatch")}
"""WCAG 2.2 AA rules that are disabled by default. The best-practice rules are enabled by default."""
COLOURS = ["color-contrast", "link-in-text-block"]


def source() -> str:
    """Return the axe-core script.

    If it is not cached and npm is missing, skip the test, or fail with PATHMESH_REQUIRE_BROWSER=1.
    """
    package = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "pathmesh-tests" / f"axe-core-{VERSION}.tgz"
    if not _is_pinned(package):
        _fetch(package)
    with tarfile.open(package) as archive:
        script = archive.extractfile("package/axe.min.js")
        assert script is not None
        return script.read().decode()


def _is_pinned(package: Path) -> bool:
    return package.is_file() and hashlib.sha256(package.read_bytes()).hexdigest() == SHA256


def _fetch(package: Path) -> None:
    npm = shutil.which("npm")
    if npm is None:
        if os.environ.get("PATHMESH_REQUIRE_BROWSER") == "1":
            pytest.fail("there is no npm to fetch axe-core: apt install npm")
        pytest.skip("needs npm to fetch axe-core: apt install npm")
    package.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=package.parent) as folder:
        command = [npm, "pack", "--ignore-scripts", f"axe-core@{VERSION}"]
        done = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=patient(120), check=False)
        if done.returncode:
            pytest.fail(f"npm could not fetch axe-core {VERSION}: {done.stderr}")
        fetched = Path(folder) / package.name
        if not _is_pinned(fetched):
            pytest.fail(f"what npm fetched as axe-core {VERSION} does not have the SHA-256 {SHA256}")
        fetched.replace(package)


def broken_rules(page: Page, script: str) -> list[str]:
    """Return the violations on the page: default and WCAG 2.2 rules in the light scheme, and colour rules in the dark one."""
    if not page.evaluate("() => 'axe' in window"):
        page.evaluate(f"() => {{ {script} }}")
    found = []
    schemes: dict[Literal["dark", "light"], dict[str, object]] = {"dark": {"runOnly": COLOURS}, "light": {"rules": MORE_RULES}}
    for scheme, rules in schemes.items():
        page.emulate_media(color_scheme=scheme, reduced_motion="reduce")
        for rule in page.evaluate(
            "async (rules) => (await axe.run({ ...rules, preload: false, resultTypes: ['violations'] })).violations", rules
        ):
            found += [f"{scheme}: {rule['id']} at {each['target']}: {each['failureSummary']}" for each in rule["nodes"]]
    return found
