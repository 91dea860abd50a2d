"""The text form of a path identity: it round-trips, and text written by other nodes is preserved."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.host.identity.path_identity import (
    PHANTOM,
    PathIdentity,
    PathKind,
    iscsi_identity,
    nvme_identity,
    parse_path_identity,
    with_any_target,
)
from apply.host.path_facts import IscsiPortal, NvmeAddress

IQN = "iqn.2001-05.com.example:a"

RELEASED = {
    "fc:0x10000090fa1b2c3d>0x524a937a1b2c3d00": PathIdentity(PathKind.FC, "0x10000090fa1b2c3d", "0x524a937a1b2c3d00"),
    f"iscsi:10.0.2.5>10.0.2.10:3260,1,{IQN}": PathIdentity(PathKind.ISCSI, "10.0.2.5", IQN, "10.0.2.10:3260", "1"),
    f"iscsi:10.0.2.5>[fd00::10]:3260,1,{IQN}#3": PathIdentity(PathKind.ISCSI, "10.0.2.5", IQN, "[fd00::10]:3260", "1", count=3),
    f"iscsi:->{IQN}": PathIdentity(PathKind.ISCSI, "-", IQN),
    f"iscsi:*>10.0.2.10:3260,*,{IQN}#2": PathIdentity(PathKind.ISCSI, "*", IQN, "10.0.2.10:3260", "*", count=2),
    "sas:0000:3b:00.0>0x5000c500": PathIdentity(PathKind.SAS, "0000:3b:00.0", "0x5000c500"),
    "nvme:tcp:192.168.154.5>192.168.154.10:4420": PathIdentity(PathKind.NVME, "192.168.154.5", "192.168.154.10:4420", transport="tcp"),
    "nvme:pcie:->0000:3d:00.0": PathIdentity(PathKind.NVME, "-", "0000:3d:00.0", transport="pcie"),
    "nvme::->": PathIdentity(PathKind.NVME, "-", "", transport=""),
    "nvme:0000:3d:00.0>-": PathIdentity(PathKind.NVME, "0000:3d:00.0", "-"),
    "nvme:->nqn.2014-08.org.example:a": PathIdentity(PathKind.NVME, "-", "nqn.2014-08.org.example:a"),
    "other:pci0000:00/0000:00:04.0/virtio1/host,2": PathIdentity(PathKind.OTHER, target="pci0000:00/0000:00:04.0/virtio1/host,2"),
    "other:->-,0:0:1#2": PathIdentity(PathKind.OTHER, target="->-,0:0:1", count=2),
    "phantom": PHANTOM,
    "phantom#12": PathIdentity(PathKind.PHANTOM, count=12),
}
"""Every form that nodes have written and that baselines, acceptances and cells may contain."""


@pytest.mark.parametrize("text", RELEASED)
def test_every_form_is_read(text: str) -> None:
    assert parse_path_identity(text) == RELEASED[text]
    assert RELEASED[text].text() == text


WORDS = st.text(st.sampled_from("0123456789abcdefx.:[]-"), min_size=1, max_size=20).map(lambda word: f"0{word}") | st.sampled_from("-*")
PORTALS = st.builds(IscsiPortal, st.sampled_from(["10.0.2.10", "fd00::10"]), st.integers(1, 65535), st.integers(0, 99))
ADDRESSES = st.builds(NvmeAddress, st.sampled_from(["tcp", "rdma", "fc", "pcie", ""]), WORDS, st.sampled_from(["", "4420"]), WORDS)
IDENTITIES = st.one_of(
    st.builds(PathIdentity, st.sampled_from([PathKind.FC, PathKind.SAS]), WORDS, WORDS),
    st.builds(iscsi_identity, WORDS, st.sampled_from([IQN, "naa.5000", "eui.02004567A425678D"]), st.none() | PORTALS),
    st.builds(nvme_identity, ADDRESSES),
    st.builds(PathIdentity, st.just(PathKind.NVME), WORDS, WORDS),
    st.builds(lambda place: PathIdentity(PathKind.OTHER, target=place), WORDS),
    st.just(PHANTOM),
)


@given(IDENTITIES, st.integers(1, 40))
def test_an_identity_round_trips(identity: PathIdentity, count: int) -> None:
    found = PathIdentity(*(getattr(identity, name) for name in identity.__struct_fields__[:-1]), count)
    assert parse_path_identity(found.text()) == found


FORMS = st.lists(st.sampled_from(["fc", "iscsi", "sas", "nvme", "tcp", "other", "phantom", *":>,#12-* \né"])).map("".join)


@given(st.text() | FORMS)
def test_any_text_is_preserved(text: str) -> None:
    assert parse_path_identity(text).text() == text


@pytest.mark.parametrize(
    ("text", "protocol"),
    [
        ("fc:a>b", "scsi:fcp"),
        (f"iscsi:->{IQN}", "scsi:iscsi"),
        ("sas:a>b#2", "scsi:sas"),
        ("nvme:tcp:a>b", "nvme:tcp"),
        ("nvme:0000:3d:00.0>nqn.2014-08.org.example:a", ""),
        ("other:a>b", ""),
        ("phantom", ""),
        ("later:a>b", ""),
    ],
)
def test_the_protocol_name_matches_multipathd(text: str, protocol: str) -> None:
    assert parse_path_identity(text).protocol == protocol


@pytest.mark.parametrize(
    ("part", "whole", "fits"),
    [
        (f"iscsi:->1:3260,1,{IQN}", f"iscsi:a>1:3260,1,{IQN}", True),
        (f"iscsi:a>{IQN}", f"iscsi:a>1:3260,1,{IQN}", True),
        (f"iscsi:->{IQN}", f"iscsi:a>1:3260,1,{IQN}", True),
        (f"iscsi:b>{IQN}", f"iscsi:a>1:3260,1,{IQN}", False),
        (f"iscsi:->2:3260,1,{IQN}", f"iscsi:a>1:3260,1,{IQN}", False),
        (f"iscsi:->{IQN}", f"iscsi:a>1:3260,1,{IQN}b", False),
        (f"iscsi:a>1:3260,1,{IQN}", f"iscsi:a>1:3260,1,{IQN}", False),
        (f"fc:->{IQN}", f"iscsi:a>{IQN}", False),
    ],
)
def test_a_partial_iscsi_identity_is_matched(part: str, whole: str, fits: bool) -> None:
    assert parse_path_identity(part).is_part_of(parse_path_identity(whole)) is fits


def test_only_the_targets_behind_one_portal_share_an_identity():
    link = "iscsi:10.0.0.1>10.0.0.9:3260,1"
    assert with_any_target(f"{link},iqn.2001-05.com.example:a") == with_any_target(f"{link},iqn.2001-05.com.example:b#2") == f"{link},*"
    for text in (f"{link},-", "iscsi:10.0.0.1>iqn.2001-05.com.example:a", "iscsi:a,iqn.b>c", "other:a>b,iqn.c"):
        assert with_any_target(text) == text
