"""The wheel: a single top-level package, and a version that increases with each commit."""

import os
import re
import runpy
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest
from packaging.version import Version

from agent import __version__
from agent.web.static_files import load_files
from scripts.cluster.patience import patient

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]
PACKAGES = ("agent", "apply", "gossip", "store")
moved = runpy.run_path(str(ROOT / "packaging/wheel/layout.py"))["moved"]
MODULES = {"agent", "agent.cli", "store"}


def output(*command, cwd, **env):
    return subprocess.check_output(command, cwd=cwd, env=os.environ | env, text=True, timeout=patient(120)).strip()


def version(tree):
    return Version(output(sys.executable, "packaging/wheel/version.py", cwd=tree))


@pytest.mark.parametrize(
    "marked",
    [
        "from @agent import store\nfrom @agent.cli import (\n    agent,\n)\n",
        "x = 'ü agent'; from @agent import a; import os, @store as s",
        "{'agent': '@agent.cli:main'}",
        "import_module('@store'), importlib.import_module(f'@agent.{name}'), import_module('os')",
        "from agents import a\nfrom .store import b\n'agent', 'store.commit.after', 'agent:x', 'from agent import a'",
    ],
)
def test_only_module_names_are_rewritten(marked):
    assert moved(marked.replace("@", "").encode(), MODULES, "a.py").decode() == marked.replace("@", "pathmesh.")


def test_an_import_that_cannot_be_moved_stops_the_build():
    with pytest.raises(ValueError, match=r"a\.py:2: `import agent\.cli`"):
        moved(b"\nimport agent.cli", MODULES, "a.py")


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    """The wheel, unpacked."""
    out = tmp_path_factory.mktemp("wheel")
    name = output(sys.executable, "-c", "import hatchling.build, sys; print(hatchling.build.build_wheel(sys.argv[1]))", out, cwd=ROOT)
    with zipfile.ZipFile(out / name) as wheel:
        wheel.extractall(out / "site")
    return out / "site"


def test_the_wheel_has_one_top_level_package(site):
    top, info = sorted(site.iterdir())
    assert "pathmesh = pathmesh.agent.cli:main" in (info / "entry_points.txt").read_text()
    assert load_files(top / "agent/web/static") == load_files()
    assert (top / "requirements.txt").read_text() == (ROOT / "packaging/requirements.txt").read_text()


def test_no_string_names_a_module_by_its_short_name(site):
    named = {name for file in site.rglob("*.py") for name in re.findall(rf'"((?:{"|".join(PACKAGES)})\.[\w.]+)[":]', file.read_text())}
    paths = {name: ROOT / name.replace(".", "/") for name in named}
    assert named and [name for name, path in paths.items() if path.is_dir() or path.with_suffix(".py").exists()] == []


def test_all_commands_load_without_the_short_names(site):
    program = f"import sys; sys.modules.update(dict.fromkeys({PACKAGES})); from pathmesh.agent.cli import main; main()"
    assert "simulate-host" in output(sys.executable, "-c", program, "--help-all", cwd=site)
    (info,) = site.glob("*.dist-info")
    assert output(sys.executable, "-c", program, "--version", cwd=site) == info.stem.replace("-", " ")


def git(tree, *words, at=1_800_000_000):
    who = ("-c", "user.name=n", "-c", "user.email=n@example.org")
    return output("git", *who, *words, cwd=tree, GIT_COMMITTER_DATE=f"{at} +0100", GIT_CONFIG_GLOBAL=os.devnull)


@pytest.fixture
def tree(tmp_path):
    if not shutil.which("git") and not os.environ.get("PATHMESH_REQUIRE_TOOLS"):
        pytest.skip("no git")
    tree = tmp_path / "tree"
    for name in (".gitattributes", "agent/__init__.py", "store/series.py", "packaging/wheel/version.py"):
        (tree / name).parent.mkdir(parents=True, exist_ok=True)
        # The source tree itself may have been exported from an archive.
        (tree / name).write_text(re.sub(r"(?m)^ARCHIVED = .*", 'ARCHIVED = "$Format:%ct %H$"', (ROOT / name).read_text()))
    git(tree, "init", "-q")
    git(tree, "add", ".")
    git(tree, "commit", "-m", "first")
    return tree


def test_the_version_grows_with_each_commit_whatever_the_clock_does(tree):
    seen = [Version("0.2.20270110012529"), Version(__version__), version(tree)]
    for later in (0, 0, -500, 1, 86_400):
        git(tree, "commit", "--allow-empty", "-m", "more", at=1_800_000_000 + later)
        seen.append(version(tree))
    numbers = [each.release for each in seen]
    assert numbers == sorted(set(numbers))


def test_each_kind_of_checkout_has_the_version(tree, tmp_path):
    git(tree, "commit", "--allow-empty", "-m", "more", at=1_800_000_001)
    wanted = Version(f"0.3.20270115080001.0+g{git(tree, 'rev-parse', 'HEAD')[:7]}")
    git(tree, "clone", "--depth=1", tree.as_uri(), "../shallow")
    git(tree, "worktree", "add", "../worktree")
    git(tree, "archive", "-o", "../archive.zip", "HEAD")
    shutil.unpack_archive(tmp_path / "archive.zip", tmp_path / "archive")
    if os.geteuid() == 0:
        output("chown", "-R", "nobody", tree, cwd=tree)
    assert {version(tmp_path / name) for name in ("tree", "shallow", "worktree", "archive")} == {wanted}


def test_a_copy_has_the_version_of_the_source_also_inside_another_repository(tree):
    copy = shutil.copytree(tree, tree / "copy", ignore=shutil.ignore_patterns(".git"))
    assert version(copy) == Version(__version__)
    (copy / ".git").write_text(f"gitdir: {tree}/gone\n")
    assert version(copy) == Version(__version__)
