"""The queue of rendered files that the real parser of multipath-tools checks after each test module."""

import hashlib
import os
from collections import Counter
from collections.abc import Mapping
from pathlib import Path

import apply.files.header
from scripts.hostlab.checks import dropin
from scripts.hostlab.checks.rendered_files import unexpected_warnings
from scripts.hostlab.errors import LabError


class Renders:
    """The rendered files that have not been checked with the real parser yet.

    Files that differ only in their header count once. If a test renders many files, as with Hypothesis, only the first are checked.
    """

    OF_A_TEST = 25
    BYTES = 1 << 20
    """The size limit. Larger files come from scale tests, in which all sections are alike."""

    def __init__(self) -> None:
        self.unseen: list[tuple[str, Mapping[str, bytes]]] = []
        """Pairs of the test that first rendered the files, and the files by their name in conf.d."""
        self.unparsed = ""
        """The reason why the parser is unavailable, or an empty string."""
        self._known: set[bytes] = set()
        self._of_test: Counter[str] = Counter()

    def take(self, files: Mapping[str, bytes]) -> None:
        """Queue the files that the current test has rendered."""
        test = os.environ.get("PYTEST_CURRENT_TEST", "").rpartition(" (")[0]
        bodies = [f"{name}\n".encode() + apply.files.header.strip_header(content) for name, content in sorted(files.items())]
        known = hashlib.sha256(b"\0".join(bodies)).digest()
        if not files or known in self._known or self._of_test[test] >= self.OF_A_TEST or any(len(each) > self.BYTES for each in bodies):
            return
        self._known.add(known)
        self._of_test[test] += 1
        self.unseen.append((test, files))

    def collect(self, conf_dir: Path) -> None:
        """Queue the drop-ins that a separate process has rendered into this directory."""
        found = {path.name: path.read_bytes() for path in conf_dir.glob("*.conf") if path.is_file()}
        self.take({name: content for name, content in found.items() if apply.files.header.has_marker(content)})

    def faults(self) -> list[str]:
        """Empty the queue and return the parser's complaints, each with the test that rendered the file."""
        taken, self.unseen = self.unseen, []
        if not taken or self.unparsed:
            return []
        self.unparsed = dropin.why_not()
        if self.unparsed:
            return [self.unparsed] if os.environ.get(dropin.REQUIRE) else []
        try:
            verdicts = dropin.check_each([{f"conf.d/{name}": content for name, content in files.items()} for _, files in taken])
            release = dropin.version()
        except LabError as fault:
            return [f"{fault.message}: rendered in {', '.join(sorted({test for test, _ in taken}))}"]
        return [
            f"rendered in {test}: {objection}"
            for (test, files), verdict in zip(taken, verdicts, strict=True)
            for objection in unexpected_warnings(files, verdict, release)
        ]


RENDERS = Renders()
