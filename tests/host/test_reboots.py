"""The audit's verdict on each setup in `reboots/table.py` agrees with a real reboot or a cut link, and each cure works when pasted."""

import pytest

from scripts.hostlab.booting.host import Boot
from scripts.hostlab.image import RELEASES
from tests.host.reboots.bench import Bench, codes_of
from tests.host.reboots.setup import Kind
from tests.host.reboots.table import BOOTS, EVERYDAY


def combinations():
    for boot in BOOTS:
        for release in RELEASES:
            is_ordinary = boot is EVERYDAY and release == RELEASES[-1]
            yield pytest.param(boot, release, id=f"{boot.name}-{release}", marks=() if is_ordinary else pytest.mark.nightly)


@pytest.mark.parametrize(("boot", "release"), list(combinations()))
def test_the_audit_agrees_with_the_real_event(booting, boot):
    with booting("n1") as lab:
        bench = Bench(lab, boot)
        bench.make()
        expected_codes = {setup.name: {setup.code, *setup.also} for setup in boot.setups if setup.code}
        warnings = bench.audit(expected_codes)
        assert codes_of(warnings) == expected_codes
        assert all(setup.blind_spot in bench.cannot_see() for setup in boot.setups if setup.blind_spot)

        works = bench.probe_cut_links()
        assert bench.host.reboot() is boot.ends_in
        works |= bench.probe_after_boot()
        print(f"works after the event: {works}")
        expected = {setup.name: setup.kind is Kind.SOUND for setup in boot.setups if setup.kind is not Kind.RACE}
        assert {name: works[name] for name in expected} == expected
        bench.wait_for_missing_luns()

        if warnings:
            bench.cure(warnings)
            assert bench.host.reboot() is Boot.MULTI_USER
            works = bench.probe_after_boot()
            assert bench.audit({}) == {}
            assert works | bench.probe_cut_links() == {setup.name: True for setup in boot.setups}
