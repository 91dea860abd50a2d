"""`user_friendly_names yes` in the host's own files, which fails an apply only where it names a configured LUN's map."""

import pytest

from apply.cells.apply_outcome import ApplyState
from apply.config.model import Lun
from tests.apply.reconcile.restartable_host import IMPATIENT, A, RestartableHost, desired

pytestmark = pytest.mark.anyio


def device(vendor, value, *lines):
    return "\n".join(["devices {", "device {", f'vendor "{vendor}"', 'product ".*"', f"user_friendly_names {value}", *lines, "}", "}\n"])


async def applied(tmp_path, files, lun=Lun(A)):  # noqa: B008
    host = RestartableHost(tmp_path / "h")
    host.timing = IMPATIENT
    host.paths.conf_dir.mkdir()
    for name, text in files.items():
        (host.paths.main_conf if name == "multipath.conf" else host.paths.conf_dir / name).write_text(text)
    async with host.running():
        return await host.converge(desired(lun))


@pytest.mark.parametrize(
    ("files", "lun"),
    [
        ({"multipath.conf": device("LAB", "yes")}, Lun(A, "data")),
        ({"multipath.conf": device("LAB", "yes")}, Lun("3600000000000099")),
        ({"multipath.conf": device("LAB", "yes") + "overrides {\nuser_friendly_names no\n}\n"}, Lun(A)),
        ({"multipath.conf": device("LAB", "yes") + device(".*", "no")}, Lun(A)),
        ({"multipath.conf": device("LAB", "yes", 'revision "2"')}, Lun(A)),
        ({"99.conf": "defaults {\nuser_friendly_names yes\n}\n"}, Lun(A, "data")),
    ],
    ids=["an alias", "no map", "overrides", "a later section", "another revision", "later defaults"],
)
async def test_friendly_names_that_reach_no_map_are_harmless(tmp_path, files, lun):
    outcome = await applied(tmp_path, files, lun)
    assert (outcome.state, outcome.errors) == (ApplyState.IN_SYNC, ())


@pytest.mark.parametrize(
    ("files", "place"),
    [
        ({"multipath.conf": device("LAB", "yes"), "99.conf": device("OTHER", "yes")}, "multipath.conf, line 5"),
        ({"multipath.conf": device("LAB", "yes"), "10.conf": "overrides {\nuser_friendly_names yes\n}\n"}, "10.conf, line 2"),
        ({"99.conf": "\ndefaults {\nuser_friendly_names yes\n}\n"}, "99.conf, line 3"),
        ({"10.conf": f"multipaths {{\nmultipath {{\nwwid {A}\nuser_friendly_names 1\n}}\n}}\n"}, "10.conf, line 4"),
        (
            {"multipath.conf": device("LAB", "yes") + device(".*", "yes") + device("LAB", "no").replace("user_friendly_names no", "")},
            "multipath.conf, line 5",
        ),
    ],
    ids=["device", "overrides", "defaults", "multipath", "a merged section"],
)
async def test_the_line_that_gives_a_configured_lun_a_friendly_name_is_named(tmp_path, files, place):
    [error] = (await applied(tmp_path, files)).errors
    assert (error.code, error.wwid) == ("overridden-locally", A)
    assert error.message.endswith(place)
    assert place.partition(",")[0] in error.hint


async def test_a_name_from_an_alias_is_not_blamed_on_friendly_names(tmp_path):
    files = {"multipath.conf": device("LAB", "yes"), "99.conf": f"multipaths {{\nmultipath {{\nwwid {A}\nalias own\n}}\n}}\n"}
    [error] = (await applied(tmp_path, files, Lun(A, "data"))).errors
    assert error.message.startswith("alias") and error.message.endswith("99.conf, line 4")


@pytest.mark.parametrize(
    ("text", "lun", "fails"),
    [(device("LAB", "yes"), Lun(A), True), (device("LAB", "yes"), Lun(A, "data"), False), (device("OTHER", "yes"), Lun(A), False)],
)
async def test_the_preview_has_the_errors_of_the_apply(tmp_path, text, lun, fails):
    host = RestartableHost(tmp_path / "h")
    host.timing = IMPATIENT
    host.paths.main_conf.write_text(text)
    async with host.running():
        preview = await host.agent().preview(desired(lun))
        outcome = await host.converge(desired(lun))
        assert [error.message for error in preview.refused] == [error.message for error in outcome.errors]
        assert bool(preview.refused) == fails

        host.paths.main_conf.write_text("")
        assert not (await host.agent().preview(desired(lun))).refused, "multipathd has not read the corrected file yet"
