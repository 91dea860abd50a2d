"""The entry point of `python -m scripts.fuzzing`, which `scripts/fuzz` runs."""

from scripts.fuzzing.cli import main

main(prog_name="scripts/fuzz")
