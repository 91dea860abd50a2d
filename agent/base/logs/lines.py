"""The format of log entries, as text or as JSON. This module does no I/O."""

import traceback
from collections import UserString
from collections.abc import Iterator

import structlog
from structlog.typing import EventDict, ExcInfo

from agent.base.journald import with_priority
from store.errors import redact_tokens


class LineFormat:
    """A renderer of log entries. An entry is one line, except that a traceback in the text format has lines of its own.

    Lines for the journal get a priority and no timestamp, because the journal adds its own. JSON always keeps its `timestamp`,
    which log collectors read.
    """

    def __init__(self, *, is_json: bool, is_journal: bool, has_colors: bool) -> None:
        self._is_json = is_json
        self._is_journal = is_journal
        self._steps: list[structlog.typing.Processor] = [structlog.processors.add_log_level]
        if is_json or not is_journal:
            self._steps.append(structlog.processors.TimeStamper(fmt="iso", utc=True))
        self._steps += [structlog.processors.ExceptionRenderer(_format_exception), _redact]
        self._renderer: structlog.typing.Processor
        if is_json:
            self._renderer = structlog.processors.JSONRenderer()
        else:
            self._steps.append(_escape)
            self._renderer = structlog.dev.ConsoleRenderer(colors=has_colors, exception_formatter=structlog.dev.plain_traceback)

    def entry(self, level: str, fields: EventDict) -> str:
        """Return an entry without the final newline. `fields` must contain `event`, and is modified."""
        for step in self._steps:
            step(None, level, fields)
        return self._with_priority(level, str(self._renderer(None, level, fields)))

    def printed(self, line: str) -> str:
        """Return the entry for a line that was printed to standard error, such as the error that ends the agent."""
        return self.entry("error", {"event": line}) if self._is_json else self._with_priority("error", line)

    def _with_priority(self, level: str, text: str) -> str:
        return with_priority(level, text) if self._is_journal else text


def _redact(_logger: object, _level: str, fields: EventDict) -> EventDict:
    """Mask join tokens, which an admin may have pasted into any text."""
    for key, value in fields.items():
        if isinstance(value, str):
            fields[key] = redact_tokens(value)
    return fields


def _escape(_logger: object, _level: str, fields: EventDict) -> EventDict:
    """Keep text from peers and clients from starting a line of its own, or controlling a terminal."""
    fields["event"] = _one_line(str(fields.get("event", "")))
    for key, value in fields.items():
        if key != "exception" and isinstance(value, str) and not value.isprintable():
            fields[key] = UserString(value)  # the renderer shows any value but a `str` with `repr`
    return fields


def _one_line(text: str) -> str:
    return text if text.isprintable() else repr(text)[1:-1]


def _format_exception(exc_info: ExcInfo) -> str:
    """Return a traceback without source lines. Python's own format reads the source files, which hangs if their disk does."""
    return "\n".join(_one_line(line) for line in _exception_lines(exc_info[1], set()))


def _exception_lines(error: BaseException | None, shown: set[int]) -> Iterator[str]:
    if error is None or id(error) in shown:
        return
    shown.add(id(error))
    earlier = error.__cause__ if error.__suppress_context__ else error.__context__
    if earlier is not None and id(earlier) not in shown:
        yield from _exception_lines(earlier, shown)
        yield "The exception above led to this one:"
    if error.__traceback__ is not None:
        yield "Traceback (most recent call last):"
    for frame, number in traceback.walk_tb(error.__traceback__):
        yield f'  File "{frame.f_code.co_filename}", line {number}, in {frame.f_code.co_name}'
    yield f"{type(error).__qualname__}: {error}"
    if isinstance(error, BaseExceptionGroup):
        for member in error.exceptions:
            yield from (f"  | {line}" for line in _exception_lines(member, shown))
