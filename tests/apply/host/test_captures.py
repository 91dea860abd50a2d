"""The recorded sysfs trees: their loader, and the list of attributes that they may contain."""

from pathlib import Path

import pytest

from scripts.hostlab.guest.capture_sysfs import ATTRIBUTES, Capture
from tests.apply.host import captures


def test_a_recording_is_loaded_with_the_same_bytes_links_and_errors(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    device = tmp_path / "guest/device"
    contents = {"vendor": b"LIO-ORG \n", "page": b"\0\x83\n'\"\\\xff\n", "lines": b"[one]\n\n# two \n", "empty": b""}
    (device / "unreadable").mkdir(parents=True)
    (device / "link").symlink_to("../other")
    for name, content in contents.items():
        (device / name).write_bytes(content)
    capture = Capture()
    capture.add_attributes(device, f"{' '.join(contents)} unreadable absent")
    capture.add_link(device / "link")
    (tmp_path / "fc").mkdir()
    (tmp_path / "fc/phase.txt").write_text(capture.text())
    monkeypatch.setattr(captures, "DIRECTORY", tmp_path)

    loaded = captures.write_capture(tmp_path / "root", "fc", "phase") / device.relative_to("/")

    assert {path.name for path in loaded.iterdir()} == {*contents, "unreadable", "link"}
    assert {name: (loaded / name).read_bytes() for name in contents} == contents
    assert (loaded / "link").resolve(strict=True) == loaded.with_name("other")
    with pytest.raises(IsADirectoryError):
        (loaded / "unreadable").read_bytes()


def test_no_attribute_has_a_secret_or_sends_a_command_to_the_adapter() -> None:
    for kind, names in ATTRIBUTES.items():
        for name in names.split():
            # The audit compares a session's CHAP user names with its record. They are sent in the clear, unlike the passwords.
            assert not any(word in name for word in ("password", "secret", "key")), (kind, name)
            assert not kind.startswith("fc_") or "statistics" not in name or name.startswith("statistics/fpin_"), (kind, name)


def test_all_links_of_a_recording_stay_inside_its_root(tmp_path: Path) -> None:
    for transport in (file.parent.name for file in captures.DIRECTORY.glob("*/working.txt")):
        root = captures.write_capture(tmp_path / transport, transport, "working")
        links = [path for path in root.rglob("*") if path.is_symlink()]
        assert links and all(link.resolve(strict=True).is_relative_to(root) for link in links)
