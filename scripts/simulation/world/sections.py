"""The section keys of the simulated configuration, and random values for them."""

from random import Random

from store.document import Options

SECTION_KEYS = (
    *(f"wwid/36005076801810523800000000000{n:04x}" for n in range(8)),
    "storage/san-a",
    "storage/san-b",
    "defaults",
    "overrides",
)
_WORDS = ("first", "second", "third", "fourth")


def random_value(random: Random, key: str, *, large: bool = False) -> Options:
    """Return a random valid value for the section."""
    number = random.randrange(10_000)
    padding = {"comment": "x" * random.randrange(200, 4_000)} if large else {}
    if key == "defaults":
        return {"polling-interval": str(1 + number % 30)}
    if key == "overrides":
        return {"text": f"# {number}\n"}
    if key.startswith("storage/"):
        return {"type": "multipath", "comment": f"{random.choice(_WORDS)} {number}"}
    return {"alias": f"lun-{number % 50}", **padding}
