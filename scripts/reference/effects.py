"""Generator of the table of effects in `docs/reference/codes.md`."""

from collections import defaultdict

from agent.features.audit.checks.diagnosed import DOCTOR_CHECK, problem_effects
from agent.features.audit.checks.table import CHECKS
from store.codes.entry import Effect
from store.codes.table import CONDITIONS

_INTRODUCTION = """\
## Effects on the audit's answers

A warning that `refutes` one of the [two answers](../how-to/audit.md#the-two-answers) gives a no, and one that `doubts` it gives "cannot
tell". A `needed` check refutes it too, and must have been made for a yes. `large-frames-lost` refutes failover if another path to the array
passes, and a stale initramfs or a guest's absent disk only casts doubt. A problem whose code only a newer node knows casts doubt on both
answers.
"""
_HEADER = "| effect on failover | effect on reboot | checks | problems under `host-problem` |\n|--|--|--|--|\n"
_NO_EFFECTS = (Effect.NONE, Effect.NONE)
_STRONGEST_FIRST = list(reversed(Effect))


def effect_table() -> str:
    """Return the table with one row for each pair of effects."""
    checks, problems = defaultdict(list), defaultdict(list)
    for check in CHECKS:
        if check is not DOCTOR_CHECK:
            checks[check.failover, check.reboot].append(f"`{check.code}`")
    check_codes = {check.code for check in CHECKS}
    for code in CONDITIONS:
        if code not in check_codes:
            problems[problem_effects(code)].append(f"`{code}`")
    problems[_NO_EFFECTS] = ["all others"]
    rows = []
    for effects in sorted({*checks, *problems}, key=lambda pair: [_STRONGEST_FIRST.index(effect) for effect in pair]):
        rows.append(f"| {' | '.join(effects)} | {', '.join(checks[effects])} | {', '.join(problems[effects])} |\n")
    return _HEADER + "".join(rows)


def effects_section() -> str:
    """Return the section with the table of effects."""
    return f"{_INTRODUCTION}\n{effect_table()}"
