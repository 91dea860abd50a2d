"""Build the single file and the archive that need no Python into dist/, with their licences and checksums."""

import argparse
import os
import signal
import sys

from scripts.cluster.nodes import NotReached
from scripts.hostlab.cache import TREE
from scripts.hostlab.errors import LabError
from scripts.standalone import outputs


def main() -> None:
    """Run `scripts/package --standalone`."""
    parser = argparse.ArgumentParser(prog="scripts/package", description=__doc__)
    parser.add_argument("--standalone", action="store_true", required=True, help="needs micromamba, a C compiler and binutils, but no root")
    parser.add_argument("--check", action="store_true", help="then test them in root file systems without Python; needs root")
    arguments = parser.parse_args()
    if arguments.check and os.geteuid() != 0:
        raise LabError("--check needs root", "it makes root file systems and starts them; building alone needs none")
    os.umask(0o022)
    built = outputs.build(TREE / "dist")
    print(*built, sep="\n", flush=True)
    if arguments.check:
        from scripts.standalone import old_root, service  # they need the extra `test`

        old_root.check(built)
        service.check(built)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        main()
    except (LabError, NotReached) as error:
        sys.exit(f"scripts/package: {error}")
    except KeyboardInterrupt:
        sys.exit(130)
