"""The text of problems in the API's JSON format, and their grouping by kind, so that thousands of one kind cannot hide another kind."""

from collections.abc import Iterable, Mapping, Sequence

from agent.cli.terminal.output import printable_line
from agent.cluster.diagnosis.grouped.text import with_section
from store.errors import abbreviate_list

ProblemJson = Mapping[str, object]

_MAX_LISTED = 5
_ORDER = {"error": 0, "warning": 1, "info": 2}
_PLURAL_MESSAGES = {"alias-changed": "maps are renamed", "map-removed": "maps are removed", "alias-digit": "names end in a digit"}
_NEVER_MERGED = frozenset({"used-name-lost", "used-name-given", "rename-waits", "queueing-kept"})
"""Each of these warnings lists other maps, guests, mounts or files, which the admin must know."""


def group_problems(problems: Iterable[ProblemJson], *, verbose: bool) -> list[ProblemJson]:
    """Return every error, then one warning per kind, then one note per kind. With `verbose`, nothing is merged."""
    kinds: dict[object, list[ProblemJson]] = {}
    for index, problem in enumerate(sorted(problems, key=_severity_rank)):
        mergeable = problem.get("code") and problem["code"] not in _NEVER_MERGED and _severity_rank(problem) > _ORDER["error"]
        kinds.setdefault((problem["severity"], problem["code"], problem.get("option")) if mergeable else index, []).append(problem)
    return [entry for group in kinds.values() for entry in (group if verbose or len(group) == 1 else [_merge(group)])]


def _severity_rank(problem: ProblemJson) -> int:
    return _ORDER.get(str(problem.get("severity")), 0)


def _merge(group: Sequence[ProblemJson]) -> ProblemJson:
    """Merge problems of one kind, with the first as the example.

    The affected entries are listed, because a completed write cannot be repeated to see them.
    """
    first, names = group[0], list(dict.fromkeys(str(problem["key"]).removeprefix("wwid/") for problem in group if problem.get("key")))
    if len(names) > 1 and (plural := _PLURAL_MESSAGES.get(str(first["code"]))):
        message = f"{len(names)} {plural}: {abbreviate_list(names, _MAX_LISTED)} (--verbose shows all). For example: {first.get('message')}"
        return {**first, "key": None, "option": None, "message": message}
    others = f": {abbreviate_list(names[1:], _MAX_LISTED)}" if len(names) > 1 else ""
    return {**first, "message": f"{first.get('message')} (and {len(group) - 1} similar{others}; --verbose shows all)"}


def problem_text(problem: ProblemJson) -> tuple[str, str]:
    """Return `: location: message` and the hint of a problem, each as one line. A location that the message names is omitted."""
    message = str(problem.get("message") or problem.get("code") or "")
    parameters = values if isinstance(values := problem.get("parameters"), dict) else {}
    located = with_section(message, str(problem.get("key") or ""), str(problem.get("option") or ""), parameters)
    return printable_line(f": {located.text}"), printable_line(str(problem.get("hint") or ""))
