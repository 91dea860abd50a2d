"""The command line, `pathmesh`: a thin and fast client of the agent's local API."""

import gc
from typing import NoReturn

__all__ = ["main"]


def main() -> NoReturn:
    """Run the command line with the arguments of this process; the entry point of the installed program.

    Modules live as long as the process, so the collector is kept from searching them: while they are loaded, and at the end.
    """
    gc.disable()
    from agent.cli.root import root

    gc.freeze()
    gc.enable()
    try:
        root.main(prog_name="pathmesh")
    finally:
        gc.freeze()
