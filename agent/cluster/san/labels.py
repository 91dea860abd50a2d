"""What admins state about the SAN: the labels of each port under `san/label/<port ID>`, and confirmations under `san/confirmed/<ID>`."""

import hashlib
from collections.abc import Collection, Iterable, Mapping
from typing import NamedTuple

from store.document import SAN_PREFIX, Options
from store.errors import UsageError
from store.limits import limit
from store.shell import shell_command

LABEL_PREFIX = f"{SAN_PREFIX}label/"
CONFIRMED_PREFIX = f"{SAN_PREFIX}confirmed/"
MAX_LABEL_CHARS = limit("label_chars")


class PortLabel(NamedTuple):
    """A port's own name, and the names of its controller, fabric and array. An empty string means that the label is not set."""

    name: str = ""
    controller: str = ""
    fabric: str = ""
    array: str = ""

    def options(self) -> dict[str, str] | None:
        """Return the value to store, or None if no label is set."""
        return {field: text for field, text in self._asdict().items() if text} or None


def is_valid_label(text: str) -> bool:
    """Return whether the text can be a label. Commas are excluded because they separate the parts in a request."""
    return len(text) <= MAX_LABEL_CHARS and text.isprintable() and text == text.strip() and "," not in text and not text.startswith("-")


def read_labels(values: Mapping[str, Options]) -> dict[str, PortLabel]:
    """Return the labels in the `san/` keys by port ID. Invalid labels are ignored."""
    labels = {}
    for key in sorted(values):
        if key.startswith(LABEL_PREFIX):
            texts = (values[key].get(field, "") for field in PortLabel._fields)
            if any(label := PortLabel(*(text if is_valid_label(text) else "" for text in texts))):
                labels[key.removeprefix(LABEL_PREFIX)] = label
    return labels


def label_changes(current: Mapping[str, PortLabel], ports: Collection[str], given: Mapping[str, str]) -> dict[str, PortLabel]:
    """Return the new labels of the ports that change. `given` has the fields to set, and an empty string removes a label.

    Raises UsageError `bad-label`.
    """
    for field, text in given.items():
        if not is_valid_label(text):
            hint = f"Use up to {MAX_LABEL_CHARS} printable characters, without commas, outer spaces or a leading dash"
            raise UsageError(f"{text[:80]!r} is not a valid {field} label", code="bad-label", hint=hint)
    if name := given.get("name"):
        if len(ports) > 1:
            raise UsageError(f"the name {name!r} cannot be given to several ports", code="bad-label", hint="Name one port at a time")
        if owner := next((port for port, label in current.items() if label.name == name and port not in ports), None):
            hint = f"Choose another name, or remove it with `{shell_command('pathmesh', 'san', 'label', owner, '--name', '')}`"
            raise UsageError(f"the name {name!r} is already used by {owner}", code="bad-label", hint=hint)
    labels = {port: current.get(port, PortLabel())._replace(**given) for port in sorted(ports)}
    return {port: label for port, label in labels.items() if label != current.get(port, PortLabel())}


def same_name(first: str, second: str) -> bool:
    """Return whether two labels differ only in case and punctuation, as a typing error would make them."""
    return [*filter(str.isalnum, first.casefold())] == [*filter(str.isalnum, second.casefold())]


def confirmation_id(kind: str, subjects: Iterable[str]) -> str:
    """Return the ID under which a confirmation is stored. It is part of the stored format."""
    digest = hashlib.sha256("\n".join(sorted(subjects)).encode()).hexdigest()
    return f"{kind}-{digest[:16]}"


def independence_id(first: Iterable[str], second: Iterable[str]) -> str:
    """Return the ID of the statement that two parts are independent, from their `Part.members`.

    The statement therefore survives a renaming, and ends when a label moves a port to another controller.
    """
    return confirmation_id("independent", (" ".join(sorted(members)) for members in (first, second)))


def read_confirmations(values: Mapping[str, Options]) -> dict[str, Options]:
    """Return the confirmations in the `san/` keys by ID."""
    return {key.removeprefix(CONFIRMED_PREFIX): values[key] for key in sorted(values) if key.startswith(CONFIRMED_PREFIX)}
