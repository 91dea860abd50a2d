"""The guards of the standalone build, on tiny inputs. The nightly part `packaging` tests the build itself."""

import re
import shutil
import subprocess
import sys
import tarfile

import pytest

from scripts.hostlab.errors import LabError
from scripts.standalone import elf, outputs, runtime
from scripts.standalone.licences import licence_text
from scripts.standalone.missing_names import missing_names
from scripts.standalone.tree import FILES, STANDARD_LIBRARY, _add_python

needs_compiler = pytest.mark.skipif(not (shutil.which("cc") and shutil.which("readelf")), reason="needs a C compiler and binutils")


def library(file, source="int f(void) { return 0; }", *options):
    file.parent.mkdir(parents=True, exist_ok=True)
    subprocess.run(["cc", "-shared", "-fPIC", "-xc", "-", "-xnone", "-o", file, *options], input=source.encode(), check=True)


@needs_compiler
@pytest.mark.parametrize("search_path", ["/tmp/build", "$ORIGIN/../..", "lib", "$ORIGIN:"])
def test_no_library_may_search_outside_the_build(tmp_path, search_path):
    library(tmp_path / "lib/a.so", "int f;", "-Wl,-rpath,$ORIGIN/..")
    elf.verify(tmp_path)
    library(tmp_path / "lib/a.so", "int f;", f"-Wl,-rpath,{search_path}")
    with pytest.raises(LabError, match="outside the build"):
        elf.verify(tmp_path)


@needs_compiler
def test_no_library_may_need_more_than_the_oldest_glibc(tmp_path, monkeypatch):
    tree = tmp_path / "tree"
    library(tmp_path / "libhost.so")
    library(tree / "a.so", "int f(void); int g(void) { return f(); }", f"-L{tmp_path}", "-lhost")
    with pytest.raises(LabError, match=r"needs libhost\.so from the host"):
        elf.verify(tree)
    library(tree / "a.so", "#include <sys/auxv.h>\nlong g(void) { return getauxval(0); }")
    monkeypatch.setattr(elf, "GLIBC_MINOR", 15)
    with pytest.raises(LabError, match="needs glibc"):
        elf.verify(tree)


@needs_compiler
def test_the_starter_keeps_the_environment_and_the_real_path(tmp_path):
    for name in ("build/bin", "build/libexec"):
        (tmp_path / name).mkdir(parents=True)
    subprocess.run(["cc", "-o", tmp_path / "build/bin/pathmesh", FILES / "start.c"], check=True)
    (tmp_path / "link").symlink_to("build/bin/pathmesh")
    python = tmp_path / "build/libexec/pathmesh"
    python.write_text('#!/bin/sh\nprintf "%s|" "$@"; /bin/cat /proc/$$/environ\n')
    python.chmod(0o755)
    output = subprocess.check_output([tmp_path / "link", "a b", ""], env={"ONLY": "this"}, text=True)
    assert output == f"-I|-B|{python.with_name('start.py')}|a b||ONLY=this\0"


def test_the_module_path_is_fixed_within_the_build(tmp_path):
    tools, tree = runtime.Runtime(tmp_path), tmp_path / "tree"
    for name in ("bin", STANDARD_LIBRARY):
        (tools.prefix / name).mkdir(parents=True)
    (tools.prefix / f"bin/python{runtime.PYTHON}").touch()
    _add_python(tree, tools)
    entries = (tree / "libexec/pathmesh._pth").read_text().splitlines()
    assert entries and all((tree / "libexec" / entry).resolve().is_relative_to(tree / STANDARD_LIBRARY) for entry in entries)


def test_builds_that_differ_never_share_a_directory(tmp_path):
    (tmp_path / "tree").mkdir()
    tops = set()
    for content in ("one", "two"):
        (tmp_path / "tree/file").write_text(content)
        outputs.write_archive(tmp_path / "tree", tmp_path / "a.tar.gz", "0.1.1+source")
        with tarfile.open(tmp_path / "a.tar.gz") as archive:
            assert {(member.uid, member.mode & 0o022) for member in archive} == {(0, 0)}
            tops.add(archive.getnames()[0])
    assert len(tops) == 2 and all(top.startswith("pathmesh-0.") for top in tops)


def test_everything_in_the_build_needs_a_licence(tmp_path):
    package = runtime.Package("libz", "1", "Zlib", frozenset({"lib/libz.so"}), [])
    assert "libz" not in licence_text([package], set(), tmp_path)
    with pytest.raises(LabError, match="libz"):
        licence_text([package], {"lib/libz.so"}, tmp_path)


def test_a_function_that_the_bundled_python_lacks_is_found(tmp_path):
    python, source = tmp_path / "python", tmp_path / "source.py"
    python.write_text(f'#!/bin/sh\nprogram=$4; shift 4\nexec "{sys.executable}" -c "import os; del os.nice, os.sync\n$program" "$@"\n')
    python.chmod(0o755)
    source.write_text("os.nice(0); os.getpid(); socket.parent\nif hasattr(os, 'sync'): os.sync()")
    assert missing_names(python, [source]) == ["os.nice"]


@pytest.mark.parametrize(("tool", "advice"), [("micromamba", "install micromamba"), ("readelf", "apt-get install binutils")])
def test_a_missing_tool_is_named(monkeypatch, tool, advice):
    monkeypatch.setattr(outputs.platform, "machine", lambda: "x86_64")
    monkeypatch.setattr(runtime, "is_cached", lambda: False)
    monkeypatch.setattr(shutil, "which", lambda name, **_: None if name == tool else name)
    with pytest.raises(LabError, match=f"{tool} not found") as raised:
        outputs.check_machine()
    assert advice in str(raised.value)


def test_the_lock_has_all_wanted_packages_with_their_hashes():
    locked = runtime.locked()
    assert all(re.fullmatch("[0-9a-f]{64}", digest) for digest in locked.values())
    assert all(any(re.match(rf"{re.escape(wanted)}[=.]", name) for name in locked) for wanted in runtime.WANTED)
