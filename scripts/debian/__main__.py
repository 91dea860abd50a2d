"""Build the packages for Debian 12 and 13 into dist/, with their wheel and the lock file. Earlier builds are deleted."""

import argparse
import os
import shutil
import signal
import sys
import tempfile
from pathlib import Path

from scripts.cluster.nodes import NotReached
from scripts.debian import build, check
from scripts.debian.libraries import LOCK
from scripts.hostlab.cache import TREE, require_tools
from scripts.hostlab.errors import LabError

STANDALONE_HELP = "With --standalone, build the file and the archive that need no Python instead. See --standalone -h."


def main() -> None:
    """Run `scripts/package`."""
    parser = argparse.ArgumentParser(prog="scripts/package", description=__doc__, epilog=STANDALONE_HELP)
    parser.add_argument("--check", action="store_true", help="then install, run, upgrade and purge them in bare roots; needs root")
    parser.add_argument("--no-lintian", action="store_true", help="with --check: skip lintian, which takes minutes to install and run")
    parser.add_argument("--quick", action="store_true", help="with --check: skip lintian, pip, the release upgrade and rare Ansible cases")
    arguments = parser.parse_args()
    if arguments.check and os.geteuid() != 0:
        raise LabError("--check needs root", "it makes root file systems and starts them; building alone needs none")
    require_tools(["dpkg-deb"], "building the packages")
    os.umask(0o022)
    out = TREE / "dist"
    out.mkdir(exist_ok=True)
    for old_build in (*out.glob("pathmesh_*.deb"), *out.glob("pathmesh-*.whl")):
        old_build.unlink()
    with tempfile.TemporaryDirectory(prefix="pathmesh-package-") as work:
        wheel = build.build_wheel(out)
        print(wheel, shutil.copy(LOCK, out), sep="\n", flush=True)
        packages = {}
        for release in build.RELEASES:
            packages[release] = build.build_package(wheel, release, Path(work) / release.name, out)
            print(packages[release], flush=True)
        if arguments.check:
            check.check_packages(packages, Path(work) / "check", lintian=not arguments.no_lintian, quick=arguments.quick)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        main()
    except (LabError, NotReached) as error:
        sys.exit(f"scripts/package: {error}")
    except KeyboardInterrupt:
        sys.exit(130)
