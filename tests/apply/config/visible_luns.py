"""The LUNs that a cluster sees, and the hints for those that it does not see."""

from collections.abc import Collection

from apply.config.checks.unseen_luns import check_unseen_luns
from apply.config.host_facts import NoHostFacts
from store.codes.entry import Severity

A = "3600140500000000c0000000000000003"
B = "3600140500000000d0000000000000004"


class VisibleLuns(NoHostFacts):
    def __init__(self, *wwids: str) -> None:
        self._wwids = wwids

    def visible_wwids(self) -> Collection[str] | None:
        return self._wwids


def hints(before: dict[str, dict[str, str]], *new: str, seen: tuple[str, ...] = (A, B)) -> dict[str, str]:
    found = list(check_unseen_luns(before, before | {f"wwid/{wwid}": {} for wwid in new}, VisibleLuns(*seen)))
    assert all(problem.code == "lun-not-seen" and problem.severity is Severity.WARNING for problem in found)
    return {problem.key.removeprefix("wwid/"): problem.hint for problem in found}
