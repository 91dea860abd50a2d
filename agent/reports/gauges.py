"""Gauges in version 0.0.4 of Prometheus' text format.

The encoder of `prometheus_client` sorts, validates and escapes the labels of every sample, which takes longer than all other work of a
scrape. Here the samples of one LUN share their encoded labels.
"""

from collections.abc import Mapping

from prometheus_client.utils import floatToGoString


def encode_labels(labels: Mapping[str, str]) -> str:
    """Return the labels of a sample, without the braces. Their names must be valid."""
    return ",".join(f'{name}="{_escaped(value)}"' for name, value in sorted(labels.items()))


def _escaped(value: str) -> str:
    return value.replace("\\", r"\\").replace("\n", r"\n").replace('"', r"\"")


class Gauges:
    """The samples of some gauges. `help_texts` has one line without a backslash for each gauge, by its name without the `prefix`."""

    def __init__(self, prefix: str, help_texts: Mapping[str, str]) -> None:
        self._prefix = prefix
        self._help_texts = help_texts
        self._lines: dict[str, list[str]] = {name: [] for name in help_texts}

    def add(self, name: str, value: float | None, labels: str) -> None:
        """Add a sample, unless its value is None. `labels` is the result of `encode_labels`."""
        if value is not None:
            number = floatToGoString(value)  # type: ignore[no-untyped-call]
            self._lines[name].append(f"{self._prefix}{name}{{{labels}}} {number}\n")

    def encode(self) -> bytes:
        """Return the gauges that have samples."""
        lines = []
        for name, samples in self._lines.items():
            if samples:
                lines += [f"# HELP {self._prefix}{name} {self._help_texts[name]}\n", f"# TYPE {self._prefix}{name} gauge\n", *samples]
        return "".join(lines).encode()
