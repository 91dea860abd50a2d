"""The parser of LVM's settings, as lvm.conf has them and as `lvmconfig` prints them (lvm.conf(5))."""

import re

AUTOMATIC_LIST = "auto_activation_volume_list"

_TOKEN = re.compile(r"""#[^\n]*|("(?:[^"\\]|\\.)*"|'[^']*'|[][{}=,]|[^][\s{}=,#]+)""", re.DOTALL)
_ESCAPE = re.compile(r'\\(["\\])')


def parse_settings(text: str) -> dict[str, list[str]]:
    """Return the values of each setting by its path, such as `devices/filter`. Raises ValueError if the text is malformed."""
    rest = [token for token in reversed(_TOKEN.findall(text)) if token]
    settings = {}
    sections: list[str] = []
    try:
        while rest:
            name = rest.pop()
            if name == "}":
                sections.pop()
            elif (sign := rest.pop()) == "{":
                sections.append(name)
            elif sign == "=":
                settings["/".join((*sections, name))] = _take_values(rest)
            else:
                raise ValueError(f"{name!r} has no value")
    except IndexError:
        raise ValueError("a section or a list is incomplete") from None
    return settings


def strings_in(text: str) -> list[str]:
    """Return the quoted strings in the value of one setting."""
    return [_unquoted(token) for token in _TOKEN.findall(text) if token.startswith(('"', "'"))]


def _take_values(rest: list[str]) -> list[str]:
    first = rest.pop()
    if first != "[":
        return [_unquoted(first)]
    values = []
    while (token := rest.pop()) != "]":
        if token != ",":
            values.append(_unquoted(token))
    return values


def _unquoted(token: str) -> str:
    if token.startswith('"'):
        return _ESCAPE.sub(r"\1", token[1:-1])
    return token[1:-1] if token.startswith("'") else token
