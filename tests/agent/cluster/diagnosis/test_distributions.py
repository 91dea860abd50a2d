"""Hints fit the distribution of the node that they are about."""

import pytest

from agent.cluster.diagnosis.cluster import RESOURCE_KINDS, Evidence, diagnose_cluster
from store.codes.distributions import Distribution, adapt_hint
from store.codes.finding import Finding, Note, finding
from store.codes.host import INITRAMFS_STALE
from store.codes.table import advice_for
from store.health.cells import MULTIPATH_APPLY


def hints(notes: dict[str, list[Note]], **distributions: Distribution) -> dict[tuple[str, ...], str]:
    evidence = Evidence({kind: {} for kind in (*RESOURCE_KINDS, MULTIPATH_APPLY)}, {}, notes, distributions=distributions)
    return {item.nodes: item.instructions().partition(". ")[0] for item in diagnose_cluster(evidence).findings}


def test_nodes_share_a_finding_only_if_they_need_the_same_command() -> None:
    notes = {node: ["no-kernel-events"] for node in ("n1", "n2", "n3", "n4")}
    assert hints(notes, n2=Distribution.RED_HAT, n4=Distribution.SUSE) == {
        ("n1", "n3"): "Run `apt install libudev1` (on n1, n3)",
        ("n2",): "Run `dnf install systemd-libs` (on n2)",
        ("n4",): "Run `zypper install libudev1` (on n4)",
    }


def stale(command: str) -> Finding:
    return finding(INITRAMFS_STALE, "outdated", command=command.strip("`"))


@pytest.mark.parametrize("note", [stale("pathmesh lun rm a"), "initramfs-stale: outdated. Run `dracut --force /boot/initrd.img-6.1 6.1`"])
def test_neither_another_command_nor_one_in_the_message_becomes_the_step(note: Note) -> None:
    assert hints({"n1": [note]}) == {("n1",): "Run `update-initramfs -u` (on n1) before the next reboot"}


def test_a_debian_node_with_dracut_gets_the_dracut_command() -> None:
    command = "`dracut --force /boot/initrd.img-6.1 6.1`"
    assert hints({"n1": [stale(command)]}) == {("n1",): f"Run {command} (on n1) before the next reboot"}


def test_only_red_hat_needs_mpathconf_and_a_reported_hint_is_not_extended_twice() -> None:
    adapted = {distribution: adapt_hint(advice_for("daemon-down"), distribution).text for distribution in Distribution}
    assert [distribution for distribution, hint in adapted.items() if "`mpathconf --enable`" in hint] == [Distribution.RED_HAT]
    assert all(adapt_hint(hint, distribution).text == hint for distribution, hint in adapted.items())


@pytest.mark.parametrize("distribution", [Distribution.RED_HAT, Distribution.SUSE])
def test_dracut_needs_no_image_name_where_its_default_is_the_image_that_boots(distribution: Distribution) -> None:
    assert "then run `dracut --force`." in adapt_hint(advice_for("boot-name"), distribution).text


@pytest.mark.parametrize("distribution", [Distribution.ARCH, Distribution.OTHER])
def test_elsewhere_dracut_is_named_only_with_the_image_that_the_node_reports(distribution: Distribution) -> None:
    assert "then rebuild the initramfs." in adapt_hint(advice_for("boot-name"), distribution).text
    assert adapt_hint(advice_for("initramfs-stale"), distribution).text.startswith("Rebuild the initramfs before the next reboot.")
    command = "`dracut --force /boot/initramfs-linux.img 6.1`"
    reported = hints({"n1": [stale(command)]}, n1=distribution)
    assert reported == {("n1",): f"Run {command} (on n1) before the next reboot"}
