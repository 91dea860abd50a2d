"""The start of a worker, as a script: start_worker.py TREE RESULTS SCRATCH SCENARIO…

All of Pathmesh and its tests are then imported from TREE, except for this package.
"""

import sys
from importlib import import_module
from importlib.util import module_from_spec, spec_from_file_location
from pathlib import Path


def import_only_from(tree: str) -> None:
    """Replace every checkout on the search path with this tree."""
    # `tests` is a namespace package, so the installed checkout would supply each helper that the tree lacks.
    libraries = [entry for entry in sys.path if not Path(entry, "agent/__init__.py").exists()]
    sys.path[:] = [tree, *libraries]
    spec = spec_from_file_location("scripts.comparison", Path(__file__).with_name("__init__.py"))
    assert spec is not None
    sys.modules[spec.name] = module_from_spec(spec)


if __name__ == "__main__":
    tree, results, scratch, *names = sys.argv[1:]
    import_only_from(tree)
    import_module("scripts.comparison.worker").play_all(Path(results), Path(scratch), names)
