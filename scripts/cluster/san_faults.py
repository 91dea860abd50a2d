"""The command `scripts/san`, which injects faults and changes LUNs in the SAN of a running `scripts/demo --san`."""

import argparse
import os
import sys
from pathlib import Path

from agent.cli.running_demo import find_demo
from agent.demo.changes import change_san
from agent.demo.san import STATE_FILE
from store.errors import PathmeshError


def main() -> int:
    """Change the simulated SAN and return the exit status."""
    parser = argparse.ArgumentParser(prog="scripts/san", description="Change the simulated SAN of `scripts/demo --san`.")
    parser.add_argument(
        "action",
        choices=("fail", "remove", "slow", "restore", "export", "grow", "unmap"),
        help="`fail` leaves the paths listed as failed, and `remove` deletes them. `slow` delays their I/O. "
        "`restore` undoes these and `unmap`, for all parts if none is given. "
        "On the array, `export` creates a LUN, `grow` doubles the size of a LUN, and `unmap` removes a LUN.",
    )
    parser.add_argument(
        "parts",
        nargs="*",
        metavar="PART",
        help="A port (CT0.FC0, n2-hba0), a controller (CT0), a fabric (A), a LUN (vm-01), or the links that two parts share (n2+CT0).",
    )
    parser.add_argument(
        "--dir", type=Path, metavar="DIR", help="The demo's directory (default: that of $PATHMESH_SOCKET, or the running demo)."
    )
    args = parser.parse_args()
    if args.action == "export" and args.parts:
        parser.error("export does not accept a PART")
    if args.action not in ("restore", "export") and not args.parts:
        parser.error(f"{args.action} requires a PART")
    candidates = [args.dir] if args.dir else Path(os.environ.get("PATHMESH_SOCKET", "")).parents
    directory = next((directory for directory in candidates if (directory / STATE_FILE).exists()), None)
    try:
        print(*change_san(directory or find_demo(args.dir), args.action, args.parts), sep="\n")
    except PathmeshError as error:
        print(f"scripts/san: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
