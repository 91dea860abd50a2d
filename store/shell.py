"""The construction of the commands that Pathmesh prints for an admin to paste.

Use `shell_command` for every printed command that has a variable part. The values of placeholders in hints are quoted too. Put the
command in backticks, so that it is not wrapped. `tests/store/test_shell.py` scans the source for unquoted values.
"""

import shlex
from itertools import groupby

_BACKTICK = r'''"$(printf '\140')"'''
"""A backtick in a notation that every POSIX shell reads. The character itself would end the command in a hint's text."""


def shell_command(*words: object) -> str:
    """Return one printable line in which a shell reads each argument as one literal word.

    Quotes do not keep a program from reading a value with a leading dash as an option. Pathmesh's own names and labels cannot
    begin with a dash. Before any other such value, pass `--`.
    """
    return " ".join(_quote(str(word)) for word in words)


def in_sentence(text: str) -> str:
    """Return a user's text for use in a sentence, where a pair of backticks would mark a command that can be copied."""
    return text.replace("`", "'")


def _quote(word: str) -> str:
    parts = []
    for is_printable, characters in groupby(word, str.isprintable):
        text = "".join(characters)
        if is_printable:
            parts.append(shlex.quote(text).replace("`", f"'{_BACKTICK}'"))
        else:
            # A terminal acts on a pasted control character even within quotes.
            parts.append("$'" + "".join(f"\\x{byte:02x}" for byte in _encode(text)) + "'")
    return "".join(parts) or "''"


def _encode(text: str) -> bytes:
    try:
        return text.encode("utf-8", "surrogateescape")  # restores the bytes of a file name that is not UTF-8
    except UnicodeEncodeError:
        return text.encode("utf-8", "surrogatepass")
