"""The options of nvme-cli's connect commands and of a line of discovery.conf, from fabrics.c of nvme-cli 2.13 and 3.1.

nvme-cli uses getopt_long_only(3), and connects nothing if one option is wrong. An option that is not in the table, such as one for
TLS, makes the whole command unknown. So do abbreviations and joined short options, whose meaning depends on the version's other options.
"""

import getopt
import re
from collections.abc import Sequence
from enum import Flag, auto


class Syntax(Flag):
    """The places that have options."""

    CONNECT = auto()
    CONNECT_ALL = auto()
    LINE = auto()
    COMMANDS = CONNECT | CONNECT_ALL
    DISCOVERY = CONNECT_ALL | LINE
    ALL = COMMANDS | LINE


_FLAG, _TEXT, _NUMBER = "", r".+", r"-?(?:0|[1-9][0-9]{0,8})"
_OPTIONS = {
    # long name: (short name, pattern of the value, places)
    "transport": ("t", _TEXT, Syntax.ALL),
    "traddr": ("a", _TEXT, Syntax.ALL),
    "trsvcid": ("s", _TEXT, Syntax.ALL),
    "nqn": ("n", _TEXT, Syntax.ALL),
    "host-traddr": ("w", _TEXT, Syntax.ALL),
    "host-iface": ("f", _TEXT, Syntax.ALL),
    "hostnqn": ("q", _TEXT, Syntax.ALL),
    "hostid": ("I", _TEXT, Syntax.ALL),
    "dhchap-secret": ("S", _TEXT, Syntax.ALL),
    "dhchap-ctrl-secret": ("C", _TEXT, Syntax.CONNECT),
    "kxchap-secret": ("", _TEXT, Syntax.COMMANDS),
    "kxchap-ctrl-secret": ("", _TEXT, Syntax.COMMANDS),
    "context": ("", _TEXT, Syntax.COMMANDS),
    "owner": ("", _TEXT, Syntax.COMMANDS),
    "nr-io-queues": ("i", _NUMBER, Syntax.ALL),
    "nr-write-queues": ("W", _NUMBER, Syntax.ALL),
    "nr-poll-queues": ("P", _NUMBER, Syntax.ALL),
    "queue-size": ("Q", _NUMBER, Syntax.ALL),
    "keep-alive-tmo": ("k", _NUMBER, Syntax.ALL),
    "reconnect-delay": ("c", _NUMBER, Syntax.ALL),
    "ctrl-loss-tmo": ("l", _NUMBER, Syntax.ALL),
    "fast_io_fail_tmo": ("F", _NUMBER, Syntax.ALL),
    "tos": ("T", _NUMBER, Syntax.ALL),
    "hdr-digest": ("g", _FLAG, Syntax.ALL),
    "data-digest": ("G", _FLAG, Syntax.ALL),
    "duplicate-connect": ("D", _FLAG, Syntax.ALL),
    "disable-sqflow": ("", _FLAG, Syntax.ALL),
    "verbose": ("v", _FLAG, Syntax.ALL),
    "persistent": ("p", _FLAG, Syntax.DISCOVERY),
    "quiet": ("", _FLAG, Syntax.DISCOVERY),
    "force": ("", _FLAG, Syntax.DISCOVERY),
    "no-nbft": ("", _FLAG, Syntax.CONNECT_ALL),
}


def parse_options(words: Sequence[str], syntax: Syntax) -> dict[str, str] | None:
    """Return the values by their long names, or None if nvme-cli may refuse the words or read them differently."""
    patterns = {name: pattern for name, (_, pattern, places) in _OPTIONS.items() if syntax in places}
    short_forms = {f"-{short}": f"--{name}" for name, (short, _, _) in _OPTIONS.items() if short}
    arguments = []
    for word in words:
        if word.startswith("-") and not re.fullmatch(_NUMBER, word):
            word = short_forms.get(word) or "--" + word[1:].removeprefix("-")  # one dash is enough for a long name
            if word[2:].partition("=")[0] not in patterns:
                return None
        arguments.append(word)
    try:
        pairs, ignored = getopt.gnu_getopt(arguments, "", [f"{name}=" if pattern else name for name, pattern in patterns.items()])
    except getopt.GetoptError:
        return None
    has_unread_option = any(word.startswith("-") for word in ignored)  # with POSIXLY_CORRECT, parsing ends at the first other word
    if has_unread_option or not all(re.fullmatch(patterns[option[2:]], value) and value[:2] != "--" for option, value in pairs):
        return None
    return {option[2:]: value for option, value in pairs}
