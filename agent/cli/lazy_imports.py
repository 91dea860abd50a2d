"""Lazy loading of modules that the agent's libraries import for features that the agent does not use.

Each module is replaced by a proxy in `sys.modules` and is loaded on first attribute access. `importlib.util.LazyLoader` is not
suitable: in Python 3.11 a second `import` loads the module, and two threads may load it at the same time.
"""

import sys
from importlib import import_module
from importlib.util import find_spec
from threading import RLock
from types import ModuleType
from typing import Any

UNUSED_MODULES = (
    "bz2",  # shutil's archives
    "lzma",
    "html",  # starlette's debug page
    "http.client",  # starlette's default error messages
    "importlib.metadata",  # SQLAlchemy's plugins
    "logging.config",  # uvicorn's own log
    "structlog.stdlib",
    "structlog.threadlocal",
)
PARTLY_USED_PACKAGES = {
    "uvicorn": {"Config": "uvicorn.config", "Server": "uvicorn.server"},  # the rest is its command line, with click and multiprocessing
}
"""Packages that only re-export names from their modules. For each, the names that the agent uses and the module of each name."""

_import_lock = RLock()


class _LazyModule(ModuleType):
    """A proxy that imports the real module on first attribute access."""

    def __getattr__(self, name: str) -> Any:
        if name == "__file__":  # `inspect` reads this attribute of every module
            raise AttributeError(name)
        with _import_lock:
            if sys.modules.get(self.__name__) is self:
                del sys.modules[self.__name__]
        return getattr(import_module(self.__name__), name)


def defer_unused() -> None:
    """Install proxies for the unused modules that are not loaded yet. Call it in the agent's process before importing its libraries."""
    sys.modules.setdefault("rich", None)  # type: ignore[arg-type] # optional for structlog, which imports it eagerly if it is installed
    deferred = [name for name in UNUSED_MODULES if name not in sys.modules]
    sys.modules.update({name: _LazyModule(name) for name in deferred})
    for name in deferred:
        package, _, submodule = name.rpartition(".")
        if package:
            setattr(import_module(package), submodule, sys.modules[name])
    for package, names in PARTLY_USED_PACKAGES.items():
        if package not in sys.modules and (spec := find_spec(package)) is not None:
            proxy = sys.modules[package] = _LazyModule(package)
            proxy.__path__ = spec.submodule_search_locations or []
            for name, module in names.items():
                setattr(proxy, name, getattr(import_module(module), name))
