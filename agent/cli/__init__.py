"""The command line, `pathmesh`: a thin and fast client of the agent's local API."""

import gc
import os
import sys
from typing import NoReturn

__all__ = ["main"]


def main() -> NoReturn:
    """Run the command line with the arguments of this process; the entry point of the installed program.

    Modules live as long as the process, so the collector is kept from searching them: while they are loaded, and at the end.
    """
    gc.disable()
    from agent.cli.fast_status import plain_agent, plain_status, run_agent, run_status

    try:
        if (console := plain_status(sys.argv[1:], os.environ)) is not None:
            sys.exit(run_status(console))
        if (console := plain_agent(sys.argv[1:], os.environ)) is not None:
            gc.enable()
            sys.exit(run_agent(console))
        from agent.cli.root import root

        gc.freeze()
        gc.enable()
        root.main(prog_name="pathmesh")
    finally:
        gc.freeze()
