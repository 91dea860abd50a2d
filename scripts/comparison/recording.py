"""The answers of one tree in one scenario, and the masks that are applied to them."""

import json
import re
from collections.abc import Callable, Collection
from dataclasses import asdict, dataclass, field
from pathlib import Path
from subprocess import CompletedProcess
from typing import Any

STATUS, JSON, TEXT, STDERR = "exit status", "json", "output", "stderr"
"""The parts of an answer."""
ANSWERED = (0, 1)
"""The exit statuses of a command that was understood and has reached its agent."""

_MASKS = (
    (r"\b\d{4}-\d\d-\d\d[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?Z?", "<time>"),
    (r"\b(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun) \d\d:\d\d\b", "<time>"),
    (r"(?m)^(\w+_timestamp_seconds\S*) \S+$", r"\1 <time>"),
    (r"\b0\.1\.\d+(?:\.\d+)?\+\w+", "<version>"),
    (r"(?<=127\.0\.0\.1:)\d+", "<port>"),
)
"""No pattern may match a problem's ID, which has eight hexadecimal digits. Other random identities are seeded instead."""

Run = Callable[..., CompletedProcess[str]]


def mask(text: str, directory: Path) -> str:
    """Replace the times, Pathmesh's version, the agents' ports and the temporary directories below `directory`."""
    text = re.sub(rf"{re.escape(str(directory))}(?:/(?:san-|tmp)\w{{8}})?", "<tmp>", text)
    for pattern, replacement in _MASKS:
        text = re.sub(pattern, replacement, text)
    return text


@dataclass
class Recording:
    """The parts of each answer, by step and question. A scenario with `failures` proves nothing, even if both trees agree."""

    answers: dict[str, dict[str, dict[str, Any]]] = field(default_factory=dict)
    failures: list[str] = field(default_factory=list)

    @property
    def count(self) -> int:
        return sum(map(len, self.answers.values()))

    def save(self, file: Path) -> None:
        """Write the file atomically, because another process waits for it."""
        new = file.with_suffix(".new")
        new.write_text(json.dumps(asdict(self)))
        new.replace(file)

    @classmethod
    def load(cls, file: Path) -> "Recording":
        return cls(**json.loads(file.read_text()))


class Recorder:
    """The writer of a recording. `directory` is empty at first, and has the same path for both trees."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.recording = Recording()
        self._step = ""

    def begin(self, step: str) -> None:
        """Start a step, to which the following answers belong."""
        assert step not in self.recording.answers, f"there are two steps named {step!r}"
        self._step = step
        self.recording.answers[step] = {}

    def document(self, question: str, document: Any) -> None:
        """Record an answer that is JSON."""
        self._add(question, {JSON: json.loads(mask(json.dumps(document), self.directory))})

    def command(self, run: Run, question: str, *, statuses: Collection[int] = ANSWERED, label: str = "") -> Any:
        """Run a command and record its answer. Return its JSON, if it was asked for that. `label` replaces a question with an ID."""
        result = run(*question.split())
        output, errors = mask(result.stdout, self.directory), mask(result.stderr, self.directory)
        answer: dict[str, Any] = {STATUS: result.returncode, TEXT: output, STDERR: errors}
        if "--json" in question and output:
            answer[JSON] = json.loads(answer.pop(TEXT))
        if result.returncode not in statuses:
            self._fail(question, f"exit status {result.returncode}: {' '.join((errors or output).split())[:200]}")
        elif not output and not errors:
            self._fail(question, "no output")
        self._add(label or question, answer)
        return answer.get(JSON)

    def formats(self, run: Run, question: str, **options: Any) -> Any:
        """Record a command's text, TSV and JSON, and return the JSON."""
        self.command(run, question, **options)
        self.command(run, f"{question} -o tsv", **options)
        return self.command(run, f"{question} --json", **options)

    def _add(self, question: str, answer: dict[str, Any]) -> None:
        answers = self.recording.answers[self._step]
        assert question not in answers, f"{question!r} was asked twice"
        answers[question] = answer
        # The agent and the audit survive a bug in a reader or a check, and report it in these words.
        if "internal error" in str(answer):
            self._fail(question, "it reports an internal error")

    def _fail(self, question: str, reason: str) -> None:
        self.recording.failures.append(f"`{question}` in step {self._step!r}: {reason}")
