"""The place in the device tree to which a link of sysfs leads."""

import os

import pytest

from apply.host.kernel.files import device_location


@pytest.fixture
def sysfs(tmp_path):
    (tmp_path / "real/devices/host1/sda").mkdir(parents=True)
    (tmp_path / "real/sda").symlink_to("devices/host1/sda")
    (tmp_path / "sys").symlink_to("real")
    return tmp_path / "sys"


def test_an_existing_link_is_not_followed_part_by_part(sysfs, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(os.path, "realpath", None)
        location = device_location(sysfs, sysfs / "sda")
    assert location == "/devices/host1/sda"


def test_a_missing_entry_is_resolved_as_far_as_it_exists(sysfs):
    assert device_location(sysfs, sysfs / "sda/device") == "/devices/host1/sda/device"
    assert device_location(sysfs, "a\0b") == ""


def test_a_device_that_vanishes_meanwhile_keeps_its_name(sysfs, monkeypatch):
    def opening(path, flags, real=os.open):
        descriptor = real(path, flags)
        if path == sysfs / "sda":
            path.resolve().rmdir()
        return descriptor

    with monkeypatch.context() as patch:
        patch.setattr(os, "open", opening)
        location = device_location(sysfs, sysfs / "sda")
    assert location == "/devices/host1/sda"
