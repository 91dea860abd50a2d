"""The command `scripts/san`, which injects faults and changes LUNs in the SAN of a running `scripts/demo --san`."""

import argparse
import os
import sys
import time
from dataclasses import replace
from pathlib import Path

from scripts.cluster.san import STATE_FILE, SimulatedSan

TAKEOVER_SECONDS = 3.0
"""How long the ports of a failed controller are silent before they move to its partner."""


def main() -> int:
    """Change the simulated SAN and return the exit status."""
    parser = argparse.ArgumentParser(prog="scripts/san", description="Change the simulated SAN of `scripts/demo --san`.")
    parser.add_argument(
        "action",
        choices=("fail", "remove", "restore", "export", "grow", "unmap"),
        help="`fail` leaves the paths listed as failed, and `remove` deletes them. `restore` without a part restores all parts. "
        "On the array, `export` creates a LUN, `grow` doubles the size of a LUN, and `unmap` removes a LUN.",
    )
    parser.add_argument(
        "parts",
        nargs="*",
        metavar="PART",
        help="A port (CT0.FC0, n2-hba0), a controller (CT0), a fabric (A), a LUN (vm-01), or the links that two parts share (n2+CT0).",
    )
    parser.add_argument("--dir", type=Path, metavar="DIR", help="The demo's directory (default: the one that contains $PATHMESH_SOCKET).")
    args = parser.parse_args()
    if args.action == "export" and args.parts:
        parser.error("export does not accept a PART")
    if args.action not in ("restore", "export") and not args.parts:
        parser.error(f"{args.action} requires a PART")
    candidates = [args.dir] if args.dir else Path(os.environ.get("PATHMESH_SOCKET", "")).parents
    directory = next((directory for directory in candidates if (directory / STATE_FILE).exists()), None)
    if directory is None:
        parser.error("no SAN demo found: start `scripts/demo --san`, and run the `export` command that it prints")
    try:
        san = SimulatedSan.load(directory)
        result = _change(san, args.action, args.parts)
        if args.action in ("fail", "remove"):
            _pause_moving_ports(san, args.parts)
        san.write()
    except (ValueError, OSError) as error:
        print(f"scripts/san: {error}", file=sys.stderr)
        return 1
    print(result)
    return 0


def _pause_moving_ports(san: SimulatedSan, failed: list[str]) -> None:
    """Let the hosts see a short outage of the ports that move because these parts have failed."""
    moving = []
    for port in san.array_ports:
        if port.moves_to and port.owner in failed and san.wiring.port(port.moves_to).owner not in san.faults:
            moving.append(f"{port.name} to {port.moves_to}")
    if moving:
        print(f"moving {', '.join(moving)}", flush=True)
        replace(san, ports_move=False).write()
        time.sleep(TAKEOVER_SECONDS)


def _change(san: SimulatedSan, action: str, parts: list[str]) -> str:
    """Perform an action and return the text that describes its result. Raises ValueError for an unknown part."""
    if action == "export":
        name = san.export()
        return f"exported {name} with the WWID {san.wwids[name]}"
    if action == "grow":
        return "\n".join(f"{lun} has {san.grow(lun) >> 30} GiB on the array" for lun in parts)
    if action == "unmap":
        for lun in parts:
            san.unmap(lun)
        return f"unmapped {', '.join(parts)}"
    if action == "restore":
        san.restore(*parts)
    else:
        san.fail(*parts, vanish=action == "remove")
    return f"down: {', '.join(san.faults) or 'nothing'}"


if __name__ == "__main__":
    sys.exit(main())
