"""The parser for multipathd's replies to `show config` and `show config local`.

A reply looks like multipath.conf, with two differences (`snprint_config` in libmultipath/print.c):

- A `device` entry of a blacklist lacks its closing brace if it has no product, and its opening line if it has no vendor. An entry
  with only a vendor that is followed by one with only a product looks exactly like one entry with both, and is read as that.
- `show config local` lists the entries of `devices` in the order in which paths first use them, and not by precedence.

Unlike a file, a reply is read completely or not at all, because a setting that was overlooked would count as not set.
"""

import re
from collections.abc import Collection
from functools import lru_cache

import msgspec

from apply.multipathd.client import MalformedReply
from apply.syntax.effective_value import DeviceKey, device_key
from apply.syntax.incremental_reader import read_incrementally
from apply.syntax.reader import Statement, parse_generated, read_conf
from store.errors import quote_for_message

_BLACKLISTS = re.compile(r"^blacklist(?:_exceptions)? \{\n(?:\t.*\n)*", re.MULTILINE)
_WITHOUT_END = re.compile(r"^\t\tvendor .*\n(?!\t\tproduct |\t\}\n)", re.MULTILINE)
_DEVICE_ENTRY_END = re.compile(r"^(\tdevice \{\n(?:\t\tvendor .*\n)?)?(\t\tproduct .*\n)", re.MULTILINE)
# Python before 3.11.5 matches possessive groups wrongly, so these patterns have none.
_SETTING = r"[a-z#].*(?<! \{)\n"
_CONTENT = re.compile(rf"(?:\t{_SETTING}|\t\w+ \{{\n(?:\t\t{_SETTING})*\t\}}\n)*")
_HEADER = re.compile(r"\n*(\w+) \{\n")
_DEVICES = re.compile(r"^devices \{\n(?:\t.*\n)*\}$", re.MULTILINE)
_HINT = (
    "Pathmesh cannot verify the configuration, so it changes nothing more on this host. It still monitors the paths. "
    "Run `multipathd show config local` <place:there>, and look for an unusual value at that place"
)


class UnreadableConfig(MalformedReply):
    """multipathd has answered, but its configuration cannot be read. That says nothing about its maps."""

    def __init__(self, cause: str) -> None:
        super().__init__(f"the configuration that multipathd reports cannot be read: {cause}")
        self.hint = _HINT


@lru_cache(maxsize=2)
def read_config_reply(text: str) -> Statement:
    """Return the root statement of a reply. Raises UnreadableConfig."""
    balanced = _BLACKLISTS.sub(lambda section: _with_whole_entries(section[0]), text.rstrip("\n") + "\n")
    names = _section_names(balanced)
    root = read_incrementally(balanced)
    if "defaults" not in names:
        raise UnreadableConfig("it has no defaults section")
    if names != [section.keyword for section in root.children]:
        raise UnreadableConfig("a value is read as the beginning or the end of a section")
    return root


def _with_whole_entries(blacklist: str) -> str:
    closed = _WITHOUT_END.sub(lambda vendor: vendor[0] + "\t}\n", blacklist)
    return _DEVICE_ENTRY_END.sub(lambda entry: (entry[1] or "\tdevice {\n") + entry[2], closed)


def _section_names(text: str) -> list[str]:
    """Return the names of the top-level sections. Raises UnreadableConfig unless each brace is where its indentation puts it."""
    names = []
    position = 0
    while position < len(text):
        header = _HEADER.match(text, position)
        content = _CONTENT.match(text, header.end()) if header else None
        position = content.end() if content else position
        if header is None or not text.startswith("}\n", position):
            line = text[position:].partition("\n")[0].strip()
            keyword = line.partition(" ")[0]  # the value may be a reservation key
            section = f" in the section {quote_for_message(header[1])}" if header else ""
            raise UnreadableConfig(f"unexpected {quote_for_message(keyword) if keyword else 'end'}{section}")
        names.append(header[1])
        position += len("}\n")
    return names


def with_devices_by_precedence(local: Statement, full_reply: str) -> Statement:
    """Return the local configuration with its device entries in the order that they have in the reply to `show config`.

    The other entries of that reply match no path of this host, and would only make every lookup slower. Raises UnreadableConfig.
    """
    section = _DEVICES.search(full_reply)
    if section is None:
        raise UnreadableConfig("it has no devices section")
    order = _order_of(section[0], frozenset(map(device_key, local.devices())))
    # An entry is missing only if multipathd has read other files between the two replies. It no longer applies then.
    ordered = [device for key in order for device in local.devices() if device_key(device) == key]
    if ordered == local.devices():
        return local
    others = [child for child in local.children if child.keyword != "devices"]
    return msgspec.structs.replace(local, children=[*others, Statement("devices", None, children=ordered)])


@lru_cache(maxsize=2)
def _order_of(section: str, keys: Collection[DeviceKey]) -> list[DeviceKey]:
    """Return those of the `keys` that a `devices` section has, in its order. Only they are cached, and not its hundreds of lines."""
    root = parse_generated(section) or read_conf(section)
    return [key for key in dict.fromkeys(map(device_key, root.devices())) if key in keys]
