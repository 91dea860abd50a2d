"""The construction of the commands that Pathmesh prints for an admin to paste."""

import shlex


def shell_command(*words: object) -> str:
    """Return a command line in which a shell reads each argument as one literal word.

    A backtick would end the command in a hint's text, so it is written as an escape sequence.
    """
    return shlex.join(map(str, words)).replace("`", r"'$'\x60''")
