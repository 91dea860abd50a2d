"""Entry point for `python -m agent.cli`, which is equivalent to `pathmesh`."""

from agent.cli import main

main()
