"""The `pathmesh` command line: a thin client of the agent's local API that starts quickly."""

import gc
import os
import sys
from typing import NoReturn

__all__ = ["main"]


def main() -> NoReturn:
    """Run the command line with this process's arguments. This is the entry point of the installed program.

    Modules live as long as the process, so garbage collection would scan them in vain. The collector is therefore disabled during
    imports, and all objects are frozen before exit.
    """
    gc.disable()
    from agent.cli.fast_status import parse_plain_status, run_status
    from agent.cli.terminal.streams import record_failed_writes

    record_failed_writes()
    try:
        if (console := parse_plain_status(sys.argv[1:], os.environ)) is not None:
            sys.exit(run_status(console))
        from agent.cli.root import root

        gc.freeze()
        gc.enable()
        root.main(prog_name="pathmesh")
    finally:
        gc.freeze()
