"""The directory of a standalone build.

| path | content |
|--|--|
| `bin/pathmesh` | the program that starts Python |
| `libexec` | Python, under the name `pathmesh` so that `ps` shows that, with its module path and the first script |
| `lib` | the shared libraries, the standard library, Pathmesh and its dependencies |
| `share` | the example settings, the nginx site and the files for monitoring |
"""

import shutil
import zipfile
from importlib.metadata import distributions
from pathlib import Path

from scripts.debian import libraries
from scripts.hostlab.cache import TREE, run
from scripts.hostlab.errors import LabError
from scripts.standalone import elf
from scripts.standalone.licences import licence_text
from scripts.standalone.missing_names import missing_names
from scripts.standalone.runtime import GLIBC_MINOR, PYTHON, Runtime

FILES = TREE / "packaging/standalone"
STANDARD_LIBRARY = f"lib/python{PYTHON}"
SITE = f"{STANDARD_LIBRARY}/site-packages"
KIND_FILE = f"{SITE}/pathmesh/standalone"
"""See `agent.base.standalone`."""
LICENCES = "LICENCES.txt"
LIBRARIES = libraries.Runtime(PYTHON, GLIBC_MINOR, TREE / "packaging/requirements-notify.txt", "notify")

_UNUSED_MODULES = (
    "__pycache__", "site-packages", "config-*", "*.orig", "ensurepip", "venv", "idlelib", "pydoc_data", "_pyrepl", "readline.*", "test",
    "tkinter", "_tkinter.*", "turtle*", "curses", "_curses*", "dbm", "_bz2.*", "_lzma.*", "_uuid.*", "_test*", "_ctypes_test.*", "xx*",
    "_xx*", "_interp*",
)  # fmt: skip
_UNUSED_IN_SITE = (
    *(f"**/*.{suffix}" for suffix in ("c", "cpp", "hpp", "h", "pxd", "pxi", "pyx", "pyi")),
    "sqlalchemy/testing", "alembic/testing", "alembic/templates", "apprise/i18n/**/*.po",
    "certifi/cacert.pem",  # only the host's certificates count
)  # fmt: skip
_NEED_SOURCES = (
    "anyio",
    "apprise/plugins",
    "pathmesh/store/migrations",
    "pathmesh/agent/features/alerts/notify",
    "pathmesh/apply/host/confinement",
)
"""The packages that read their own source, list their `.py` files, or run one as a script."""


def assemble(tree: Path, wheel: Path, runtime: Runtime, work: Path) -> str:
    """Create the build in the new directory `tree`, without its `KIND_FILE`. Return Pathmesh's version. Raises LabError."""
    used = _add_python(tree, runtime)
    version = _add_wheels(tree / SITE, wheel, work)
    used |= elf.add_libraries(tree, runtime)
    compile_program(runtime, "start.c", tree / "bin/pathmesh")
    elf.verify(tree)
    shutil.copytree(TREE / "packaging/monitoring", tree / "share/monitoring")
    for name in ("pathmesh.toml.example", "pathmesh.nginx.conf"):
        shutil.copyfile(TREE / "packaging" / name, tree / "share" / name)
    (tree / LICENCES).write_text(licence_text(runtime.packages(), used, tree / SITE))
    if missing := missing_names(tree / "libexec/pathmesh", (tree / SITE / "pathmesh").rglob("*.py")):
        raise LabError(f"the build's Python lacks {', '.join(missing)}", "test for it with hasattr, and provide a replacement")
    _compile_modules(tree)
    return version


def _compile_modules(tree: Path) -> None:
    """Replace the modules with their bytecode. The single file unpacks them for every command, and sources would double that work."""
    # The bytecode must stay valid whatever times the files get.
    command = (tree / "libexec/pathmesh", "-I", "-B", "-m", "compileall", "-q", "--invalidation-mode", "unchecked-hash", "-s", tree)
    run(*command, "-b", "-x", f"/{SITE}/({'|'.join(_NEED_SOURCES)})/", tree / STANDARD_LIBRARY)
    run(*command, *(tree / SITE / package for package in _NEED_SOURCES))
    for source in list((tree / STANDARD_LIBRARY).rglob("*.py")):
        if source.with_suffix(".pyc").exists():
            source.unlink()


def _add_python(tree: Path, runtime: Runtime) -> set[str]:
    """Copy Python, and return the paths within the runtime that identify its packages."""
    shutil.copytree(runtime.prefix / STANDARD_LIBRARY, tree / STANDARD_LIBRARY, ignore=shutil.ignore_patterns(*_UNUSED_MODULES))
    libexec, program = tree / "libexec", f"bin/python{PYTHON}"
    libexec.mkdir()
    shutil.copy(runtime.prefix / program, libexec / "pathmesh")
    shutil.copyfile(FILES / "start.py", libexec / "start.py")
    # Without this file, Python would look for its library in all parent directories, also in /tmp/lib.
    (libexec / "pathmesh._pth").write_text("".join(f"../{path}\n" for path in (STANDARD_LIBRARY, f"{STANDARD_LIBRARY}/lib-dynload", SITE)))
    return {program}


def _add_wheels(site: Path, wheel: Path, work: Path) -> str:
    with zipfile.ZipFile(wheel) as archive:
        archive.extractall(site)
    (project,) = distributions(path=[str(site)])
    libraries.bundle(project, site, work / "libraries", LIBRARIES)
    for path in [path for pattern in _UNUSED_IN_SITE for path in site.glob(pattern)]:
        if path.is_dir():
            shutil.rmtree(path)
        else:
            path.unlink()
    return project.version


def compile_program(runtime: Runtime, source: str, target: Path, *options: str | Path) -> None:
    """Compile one of the C files for glibc 2.28."""
    target.parent.mkdir(exist_ok=True)
    old_glibc = (f"--sysroot={runtime.sysroot}", f"-B{runtime.sysroot}/usr/lib64", f"-L{runtime.sysroot}/usr/lib64")
    hardening = ("-fPIE", "-pie", "-fstack-protector-strong", "-D_FORTIFY_SOURCE=2", "-Wl,-z,relro,-z,now,-z,noexecstack")
    run("cc", "-std=gnu11", "-O2", "-s", "-Wall", "-Wextra", *old_glibc, *hardening, "-o", target, FILES / source, *options)
