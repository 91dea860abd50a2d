"""The warning about a file system or a volume group that has a copy, or has moved to another LUN."""

from collections.abc import Callable, Sequence

from agent.features.audit.model.check import Warn
from apply.cells.audit.mounts import CopiedContent
from store.codes.advice import Advice, Role, Step
from store.codes.audit import mounts as codes
from store.codes.entry import Code
from store.errors import abbreviate_list


def copy_warning(node: str, content: CopiedContent, name_of: Callable[[str], str] = str) -> tuple[Code, Warn] | None:
    """Return the warning about a content. The reader also calls this, to find out whether an admin has accepted a move."""

    def names(luns: Sequence[str]) -> str:
        return abbreviate_list([name_of(wwid) for wwid in luns], 3)

    subject, original = _describe(content), name_of(content.original)
    if content.strayed:
        key = f"{content.content} {content.original} {content.successor} {content.since}"
        accept = Step(f"To keep the data on {name_of(content.successor)}, run `pathmesh accept ID --reason TEXT`", Role.ACCEPT)
        if content.original not in content.luns:
            problem = f"{subject} is now on {names(content.strayed)}, and its former LUN {original} is gone"
            cure = Advice.of(f"If this is no migration, the data may be an old snapshot, so stop its users and restore {original}", accept)
            return codes.DATA_ON_OTHER_LUN, Warn(node, problem, cure, content.strayed, key, broken=True)
        verb = "runs" if content.successor in content.strayed else "has run"
        problem = f"{subject} {verb} on {names(content.strayed)}, which is a copy of its LUN {original}"
        cure = Advice.of("Both LUNs may have new data, so keep both as they are. Stop the users of the data, and compare the LUNs", accept)
        return codes.RUNNING_ON_COPY, Warn(node, problem, cure, content.strayed, key, broken=True)
    if not content.place:
        return None  # LVM's report shows the copies of a volume group
    if content.original in content.luns:
        copies = [wwid for wwid in content.luns if wwid != content.original]
        problem = f"{subject} is on {original}, and has a copy on {names(copies)}"
    else:
        problem = f"{subject} exists on {names(content.luns)}, and it is unknown which LUN is the original"
    warning = Warn(node, problem, luns=content.luns, key=content.content, broken=content.is_named_by_content)
    return codes.FILE_SYSTEM_COPIED, warning


def _describe(content: CopiedContent) -> str:
    if content.place:
        return f"the file system of {content.place}"
    return f"volume group {content.group}" if content.group else "a volume group"
