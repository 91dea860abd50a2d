"""No step may take a name or a link from a device without saying what must come first."""

import ast
import re
from pathlib import Path

import pytest

from apply.files.generated import removal_hint
from store.codes.precautions import CHECK_NAMES, RELEASE
from store.codes.table import CODE_TABLE

ROOT = Path(__file__).parents[3]
TAKES_A_NAME = re.compile(
    r"udevadm\W+trigger|multipathd\W+reconfigure|systemctl\W+(?:restart|reload)\W+multipath|multipath\W+-[rF]\b|dmsetup\W+rename"
    r"|kpartx\W+-[du]|\b(?:vgrename|lvrename|e2label|tune2fs|xfs_admin|partprobe)\b|the same alias on all"
)
EXAMINED = {
    "agent/cli/explanations/usual_causes.py": "it describes causes, and has no steps",
    "agent/cluster/diagnosis/no_map.py": "the step first stops the users of the paths, and checks the names",
    "agent/features/audit/checks/core/reported_doubts.py": "the step first releases the device",
    "agent/features/audit/layers/names.py": "the step first releases the device",
    "apply/host/udev.py": "the agent spares the paths that are in use",
    "apply/reconcile/overridden.py": "the apply has just loaded the same files",
    "apply/tasks/pvresize.py": "kpartx gets the delimiter that the partitions have",
}


def test_a_hint_has_the_precaution_before_the_step():
    before = {code: entry.hint[: step.start()] for code, entry in CODE_TABLE.items() if (step := TAKES_A_NAME.search(entry.hint))}
    assert {"duplicate-vg", "wrong-device", "earlier-files", "map-names-differ"} <= before.keys()
    assert [code for code, text in before.items() if RELEASE not in text and CHECK_NAMES not in text] == []


def has_such_a_step(source):
    if not TAKES_A_NAME.search(source):
        return False
    tree = ast.parse(source)
    for node in ast.walk(tree):
        if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):
            node.value.value = ""  # a docstring
    return bool(TAKES_A_NAME.search(ast.unparse(tree)))


def test_no_other_module_has_such_a_step():
    files = [file for package in ("agent", "apply") for file in (ROOT / package).rglob("*.py")]
    assert {str(file.relative_to(ROOT)) for file in files if has_such_a_step(file.read_text())} == EXAMINED.keys()


@pytest.mark.parametrize("file", ["local.conf", "pve-aliases.conf"])
@pytest.mark.parametrize(("keyword", "renames"), [("alias", True), ("user_friendly_names", True), ("failback", False)])
def test_the_removal_of_a_naming_keyword_has_the_precaution(file, keyword, renames):
    assert (RELEASE in removal_hint(file, keyword)) is renames
