"""The tables of a run, in Markdown."""

from collections import Counter
from collections.abc import Sequence

from scripts.hostlab.mutation.scoring import Score, Verdict


def faults(scores: Sequence[Score]) -> list[str]:
    """Return the results that no run may have: a false pass, and an unchanged setup that fails or does not pass."""
    found = []
    for score in scores:
        if score.mutant is None and (score.failed or score.verdict is not Verdict.PASSED):
            found.append(f"the unchanged setup {score.setup} on {score.manager}: {_outcome(score)}, {score.verdict}")
        elif score.mutant is not None and score.is_false_pass:
            found.append(f"mutant {score.mutant.number} has passed the audit, and failed: {score.mutant.change}")
    return found


def render(scores: Sequence[Score]) -> str:
    """Return one row for each mutant, the totals, and the faults."""
    mutated = sorted(((score.mutant, score) for score in scores if score.mutant is not None), key=lambda pair: pair[0].number)
    lines = _head("mutant", "network", "setup", "layer", "change", "reboot", "audit", "findings")
    for mutant, score in mutated:
        verdict = f"{score.verdict} (cannot see: {score.blind_spot})" if score.blind_spot else score.verdict
        change = f"`{mutant.change}`"
        lines.append(
            _row(mutant.number, score.manager, score.setup, mutant.layer, change, _outcome(score), verdict, ", ".join(score.findings))
        )

    groups = {
        "failed": [score for _, score in mutated if score.failed],
        "harmless": [score for _, score in mutated if not score.failed],
        "unchanged": [score for score in scores if score.mutant is None],
    }
    lines += ["", *_head("", *Verdict, "total")]
    for name, group in groups.items():
        counts = Counter(score.verdict for score in group)
        lines.append(_row(name, *(counts[verdict] for verdict in Verdict), len(group)))
    unseen = sum(bool(score.blind_spot) for score in scores)
    lines += ["", f"Failed and passed, with a cause that the audit lists as one that it cannot see: {unseen}."]
    return "\n".join([*lines, *(f"- WRONG: {fault}" for fault in faults(scores))])


def _outcome(score: Score) -> str:
    return "failed" if score.failed else "returned"


def _head(*titles: str) -> list[str]:
    return [_row(*titles), "|--" * len(titles) + "|"]


def _row(*cells: object) -> str:
    return "| " + " | ".join(str(cell).replace("|", "\\|") for cell in cells) + " |"
