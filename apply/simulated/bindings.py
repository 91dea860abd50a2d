"""The `bindings` file, which records the user-friendly names (mpatha, mpathb, …) assigned to WWIDs."""

from pathlib import Path

BINDINGS_HEADER = (
    "# Multipath bindings, Version : 1.0\n"
    "# NOTE: this file is automatically maintained by the multipath program.\n"
    "# You should not need to edit this file in normal circumstances.\n"
    "#\n"
    "# Format:\n"
    "# alias wwid\n"
    "#\n"
)


def create_if_missing(file: Path) -> None:
    """Create the file with its header if it does not exist. The real daemon does so even if it assigns no such names."""
    if not file.exists():
        file.write_text(BINDINGS_HEADER)


def friendly_name(file: Path, wwid: str, prefix: str) -> str:
    """Return the name bound to the WWID. If there is none, bind the first free name and write it to the file."""
    names: dict[str, str] = {}
    text = file.read_text(errors="surrogateescape") if file.exists() else BINDINGS_HEADER
    for line in text.splitlines():
        words = line.split("#", 1)[0].split()
        if len(words) == 2:
            names.setdefault(words[0], words[1])
            if words[1] == wwid:
                return words[0]
    number = 1
    while (name := prefix + letter_suffix(number)) in names:
        number += 1
    file.write_text(f"{text}{name} {wwid}\n", errors="surrogateescape")
    return name


def letter_suffix(number: int) -> str:
    """Convert a number to a name suffix: 1 is a, 26 is z, and 27 is aa."""
    text = ""
    while number:
        number, digit = divmod(number - 1, 26)
        text = chr(ord("a") + digit) + text
    return text
