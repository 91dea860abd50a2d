"""The parts of the Debian package that can be checked without building it. `scripts/package --check` covers the rest."""

import itertools
import shutil
import subprocess
from importlib.metadata import Distribution
from pathlib import Path

import pytest

from agent.cli.root import COMMAND_SECTIONS
from scripts.debian import build, libraries, manual


@pytest.mark.skipif(not shutil.which("dpkg"), reason="needs dpkg")
def test_a_later_wheel_or_release_is_an_upgrade() -> None:
    wheels = ["0.1.0", "0.1.0.post9+gf", "0.1.0.post10+g0", "0.1.1.dev9+gf", "0.1.1.dev10+g0a1", "0.1.1a1", "0.1.1rc1", "0.1.1", "0.1.10"]
    for older, newer in itertools.pairwise(build.debian_version(wheel, release) for wheel in wheels for release in build.RELEASES):
        subprocess.run(["dpkg", "--compare-versions", older, "lt", newer], check=True)


def test_the_unit_starts_the_program_of_the_package() -> None:
    assert "\nExecStart=/usr/bin/pathmesh agent\n" in build.service_unit()
    assert "/opt/" not in build.service_unit()


def test_libraries_get_debians_names_and_keep_their_bounds(tmp_path: Path) -> None:
    (tmp_path / "METADATA").write_text("Name: x\nRequires-Dist: PyZMQ>=26,<30\nRequires-Dist: a_b\nRequires-Dist: ruff; extra == 'test'\n")
    assert libraries.debian_depends(Distribution.at(tmp_path))[1:] == ["python3-zmq (<< 30)", "python3-zmq (>= 26)", "python3-a-b"]


def test_every_command_has_a_man_page() -> None:
    pages = manual.man_pages("1", "2026-01-01")
    assert {f"pathmesh-{name}.1" for names in COMMAND_SECTIONS.values() for name in names} < set(pages)
    assert ".SS pathmesh lun add" in pages["pathmesh-lun.1"]
    assert r"\-\-alias" in pages["pathmesh-lun.1"]
    assert "state_dir" in pages["pathmesh.toml.5"]


def test_text_is_escaped_for_roff() -> None:
    assert manual.escape_roff(r".so `-x` '\n") == r"\&.so \fB\-x\fR \(aq\en"
