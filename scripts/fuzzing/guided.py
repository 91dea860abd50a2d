"""The process in which atheris runs coverage-guided fuzzing of one target. Its arguments are the target name and libFuzzer options."""

import logging
import resource
import sys
from random import Random

import atheris

from scripts.fuzzing.mutators import HOSTILE_TOKENS, REPEAT_COUNTS, Mutation, apply_mutation

ADDRESS_SPACE_BYTES = 2 << 30
"""The address space limit. libFuzzer checks memory only once a second, which is too late for a single large allocation."""


def mutate(data: bytes, max_size: int, seed: int) -> bytes:
    """Mutate an input, usually with libFuzzer's own mutators. The rest add deep nesting and huge numbers, which those find too slowly."""
    if seed % 4:
        return bytes(atheris.Mutate(data, min(max_size, len(data) + 256)))
    random = Random(seed)
    return apply_mutation(
        data, Mutation(random.randint(0, len(data)), random.randrange(4), random.choice(HOSTILE_TOKENS), random.choice(REPEAT_COUNTS))
    )[:max_size]


def main() -> None:
    """Fuzz until libFuzzer ends the process."""
    resource.setrlimit(resource.RLIMIT_AS, (ADDRESS_SPACE_BYTES, ADDRESS_SPACE_BYTES))
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    logging.disable()
    with atheris.instrument_imports(include=["agent", "apply", "gossip", "store"]):
        from scripts.fuzzing.targets import TARGETS

    atheris.Setup([sys.argv[0], *sys.argv[2:]], TARGETS[sys.argv[1]].check, custom_mutator=mutate)
    atheris.Fuzz()


if __name__ == "__main__":
    main()
