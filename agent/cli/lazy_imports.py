"""Modules that the agent's libraries import for features which it does not use: each is loaded only when something of it is asked for.

`importlib.util.LazyLoader` does not do: in Python 3.11 a second `import` loads its module, and so may two threads at once.
"""

import sys
from importlib import import_module
from importlib.util import find_spec
from threading import RLock
from types import ModuleType
from typing import Any

UNUSED = (
    "bz2",  # shutil's archives
    "lzma",
    "html",  # starlette's page for debugging
    "http.client",  # starlette's default words for an error
    "importlib.metadata",  # SQLAlchemy's plugins
    "logging.config",  # uvicorn's own log
    "structlog.stdlib",
    "structlog.threadlocal",
)
PARTLY_USED = {
    "uvicorn": {"Config": "uvicorn.config", "Server": "uvicorn.server"},  # the rest is its command line, with click and multiprocessing
}
"""Packages that only gather names from their modules: those that are used, and where each is from."""

_loading = RLock()


class _Deferred(ModuleType):
    """Stands for a module, and hands on to it."""

    def __getattr__(self, name: str) -> Any:
        if name == "__file__":  # `inspect` asks every module for it
            raise AttributeError(name)
        with _loading:
            if sys.modules.get(self.__name__) is self:
                del sys.modules[self.__name__]
        return getattr(import_module(self.__name__), name)


def defer_unused() -> None:
    """Put off those that are not loaded yet. For the agent's own process, before it imports its libraries."""
    sys.modules.setdefault("rich", None)  # type: ignore[arg-type] # structlog does without it, but uses it at once where it is installed
    deferred = [name for name in UNUSED if name not in sys.modules]
    sys.modules.update({name: _Deferred(name) for name in deferred})
    for name in deferred:
        package, _, last = name.rpartition(".")
        if package:
            setattr(import_module(package), last, sys.modules[name])
    for package, names in PARTLY_USED.items():
        if package not in sys.modules and (spec := find_spec(package)) is not None:
            stand_in = sys.modules[package] = _Deferred(package)
            stand_in.__path__ = spec.submodule_search_locations or []
            for name, module in names.items():
                setattr(stand_in, name, getattr(import_module(module), name))
