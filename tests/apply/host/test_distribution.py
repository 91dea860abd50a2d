"""Detection of the host's distribution, and the commands that hints name on it."""

from pathlib import Path

import pytest

from apply.host.distribution import host_distribution
from store.codes.distributions import Distribution, adapt_hint, reported_distribution
from store.codes.table import CODE_TABLE, advice_for


@pytest.mark.parametrize(
    ("os_release", "first_sentence"),
    [
        ("ID=debian\n", "Run `apt install multipath-tools`"),
        ("ID=ubuntu\nID_LIKE=debian\n", "Run `apt install multipath-tools`"),
        ('ID="rhel"\nID_LIKE="fedora"\n', "Run `dnf install device-mapper-multipath`"),
        ('ID="rocky"\nID_LIKE="rhel centos fedora"\n', "Run `dnf install device-mapper-multipath`"),
        ("# ID=debian\nID=fedora\n", "Run `dnf install device-mapper-multipath`"),
        ("ID='opensuse-leap'\nID_LIKE='suse opensuse'\n", "Run `zypper install multipath-tools`"),
        ("ID=arch\n", "Run `pacman -S multipath-tools`"),
        ("ID=gentoo\n", "Install multipath-tools with the host's package manager"),
        ("\0=\n=", "Install multipath-tools with the host's package manager"),
    ],
)
@pytest.mark.parametrize("directory", ["etc", "usr/lib"])
def test_the_hint_names_the_package_manager_and_the_package(tmp_path: Path, directory: str, os_release: str, first_sentence: str) -> None:
    (tmp_path / directory).mkdir(parents=True)
    (tmp_path / directory / "os-release").write_text(os_release)
    hint = adapt_hint(advice_for("not-installed"), host_distribution(tmp_path)).text
    assert hint == f"{first_sentence}. A node without LUNs does not need the package"


def test_an_unknown_distribution_gets_neutral_hints(tmp_path: Path) -> None:
    assert host_distribution(tmp_path) is reported_distribution("from-a-later-version") is Distribution.OTHER


@pytest.mark.parametrize("distribution", Distribution)
def test_only_debian_gets_debian_commands(distribution: Distribution) -> None:
    for entry in CODE_TABLE.values():
        hint = adapt_hint(entry.advice, distribution).text
        if distribution is Distribution.DEBIAN:
            assert hint == entry.hint
        else:
            assert "`apt" not in hint and "update-initramfs" not in hint
