"""The parts of the lab that need no guest: atomic cache entries and one-line errors for missing prerequisites."""

from pathlib import Path

import pytest

from scripts.hostlab import cache, packages
from scripts.hostlab.errors import LabError
from scripts.hostlab.lab import Lab, found
from scripts.hostlab.san import lun


@pytest.fixture(autouse=True)
def directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("PATHMESH_LAB_DIR", str(tmp_path / "cache"))
    return tmp_path / "cache"


def test_the_environment_selects_the_cache_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert cache.cache_dir() == tmp_path / "cache"
    monkeypatch.delenv("PATHMESH_LAB_DIR")
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "xdg"))
    assert cache.cache_dir() == tmp_path / "xdg" / "pathmesh-lab"


def test_an_entry_is_named_after_its_inputs() -> None:
    assert cache.entry_path("image", 1, "a") == cache.entry_path("image", 1, "a")
    assert len({cache.entry_path("image", *parts) for parts in ((1, "a"), (1, "b"), (2, "a"), (1, "a", ""))}) == 4


def test_an_entry_is_made_once_and_replaces_older_ones(directory: Path) -> None:
    made: list[Path] = []

    def make(place: Path) -> None:
        made.append(place)
        (place / "x").write_text("whole")

    other, old, new = cache.entry_path("multipath", 1), cache.entry_path("image", 1), cache.entry_path("image", 2)
    for target in (other, old, old, new):
        assert (cache.build_entry(target, make) / "x").read_text() == "whole"
    assert len(made) == 3 and all(place not in (other, old, new) for place in made), "an entry is built under a temporary name"
    assert {path.name for path in directory.iterdir() if path.is_dir()} == {other.name, new.name}


def test_a_build_that_fails_leaves_nothing_and_the_old_one_stays(directory: Path) -> None:
    old, new = cache.entry_path("image", 1), cache.entry_path("image", 2)
    cache.build_entry(old, lambda place: None)

    def fail(place: Path) -> None:
        (place / "half").touch()
        raise LabError("the archive is gone")

    with pytest.raises(LabError):
        cache.build_entry(new, fail)
    assert [path.name for path in directory.iterdir() if path.is_dir()] == [old.name]
    (directory / f".{new.name}.left-by-a-kill").mkdir()
    cache.build_entry(new, lambda place: None)
    assert [path.name for path in directory.iterdir() if path.is_dir()] == [new.name]


def test_missing_programs_are_named_with_their_packages() -> None:
    with pytest.raises(LabError, match=r"no-such-tool not found: this test needs it") as caught:
        cache.require_tools(["sh", "no-such-tool"], "this test")
    assert caught.value.hint == "on Debian: apt-get install no-such-tool"


def test_a_failing_program_is_reported_in_one_line() -> None:
    with pytest.raises(LabError, match=r"^sh -c .*: exit 3: E: first \| E: second$"):
        cache.run("sh", "-c", "echo noise >&2; echo E: first >&2; echo E: second >&2; exit 3")


def test_invalid_package_sources_are_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    empty = tmp_path / "sources"
    empty.write_text("# nothing\n")
    monkeypatch.setenv("PATHMESH_LAB_SOURCES", str(empty))
    with pytest.raises(LabError, match="no package source in"):
        packages.sources()
    empty.write_text("Types: deb\nURIs: http://localhost/\nSuites: stable\nComponents: main\n")
    assert packages.sources() == [empty]


def test_another_release_comes_from_the_same_archive(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    own = tmp_path / "debian.sources"
    own.write_text("# of bookworm\nTypes: deb\nURIs: http://localhost/bookworm\nSuites: bookworm bookworm-updates bookworm/x\n")
    monkeypatch.setenv("PATHMESH_LAB_SOURCES", str(own))
    monkeypatch.setattr(packages, "release", lambda: "bookworm")
    assert packages.sources_of("bookworm", tmp_path) == [own]
    (tmp_path / "made").mkdir()
    [made] = packages.sources_of("trixie", tmp_path / "made")
    assert made.name == own.name
    assert made.read_text() == "# of bookworm\nTypes: deb\nURIs: http://localhost/bookworm\nSuites: trixie trixie-updates trixie/x\n"
    own.write_text("deb http://localhost/ stable main\n")
    with pytest.raises(LabError, match=r"no package source for trixie: .* does not name bookworm"):
        packages.sources_of("trixie", tmp_path / "made")


def test_an_empty_directory_has_no_lab(tmp_path: Path) -> None:
    assert found(tmp_path) is None
    with pytest.raises(LabError, match="there is no guest 1"):
        Lab(tmp_path, "none").guest(1)


def test_a_lun_s_wwid_is_a_naa_of_32_digits() -> None:
    assert lun(1) == "360014050000000100004000800000000" and len(lun(15)) == 33
