"""The script that bin/pathmesh of a standalone build runs."""

import sys

from pathmesh.agent.cli import main

sys.argv[0] = sys.executable.removesuffix("libexec/pathmesh") + "bin/pathmesh"  # for `init --print-unit`
main()
