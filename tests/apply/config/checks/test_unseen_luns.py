"""New LUNs that no node sees, which are accepted with a warning."""

from apply.config.checks.unseen_luns import check_mistyped_wwids, check_unseen_luns
from apply.config.host_facts import NoHostFacts
from apply.config.model import build_model
from tests.apply.config.visible_luns import A, B, VisibleLuns, hints

MISTYPED = f"{B[:20]}7{B[21:]}"


def test_the_closest_visible_unconfigured_wwid_is_suggested() -> None:
    assert hints({}, MISTYPED, A) == {MISTYPED: f"Did you mean {B}, which is visible but not configured?"}
    assert hints({f"wwid/{B}": {}}, MISTYPED) == {MISTYPED: "Check the WWID. Each node creates the map as soon as it sees the LUN"}
    assert hints({f"wwid/{B}": {"alias": "data1"}}, "DATA1") == {"DATA1": f"Did you mean LUN data1 ({B}), which is already configured?"}


def test_no_warning_for_existing_luns_or_without_node_reports() -> None:
    assert hints({f"wwid/{MISTYPED}": {}}) == {}
    assert list(check_unseen_luns({}, {f"wwid/{MISTYPED}": {}}, NoHostFacts())) == []


def test_many_unseen_luns_share_one_warning() -> None:
    found = list(check_unseen_luns({}, {f"wwid/36{n:031}": {} for n in range(4096)}, VisibleLuns()))
    assert len(found) == 5 and "4092 more new LUNs" in found[-1].message and len(found[-1].message) < 500


def test_an_unusual_length_is_reported() -> None:
    [problem] = check_unseen_luns({}, {"wwid/36001405000": {}}, VisibleLuns())
    assert "a WWID that begins with 36 must have 33 digits, but this one has 11" in problem.message


def test_an_unnormalized_wwid_from_an_older_version_is_reported_while_unseen() -> None:
    colons = ":".join(A[at : at + 2] for at in range(1, 33, 2))
    stored = {f"wwid/{wwid}": {} for wwid in (A, colons, B[:-1], "t10.ATA_____X", "1IET_00010001", "eui.0025385b71b0a1c2")}
    found = {problem.key.removeprefix("wwid/"): problem for problem in check_mistyped_wwids(build_model(stored, {}), VisibleLuns(A))}
    assert found.keys() == {colons, B[:-1]}
    assert found[colons].hint == f"Add the LUN as {A}, then run `pathmesh lun rm {colons}`"
    assert "33 digits, but this one has 32" in found[B[:-1]].message
    assert (
        list(check_mistyped_wwids(build_model(stored, {}), VisibleLuns(colons, B[:-1])))
        == list(check_mistyped_wwids(build_model(stored, {}), NoHostFacts()))
        == []
    )
