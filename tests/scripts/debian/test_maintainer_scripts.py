"""The removal of the package from a host whose agent belongs to another installation."""

import subprocess

import pytest

from scripts.hostlab.cache import TREE

STAND_INS = 'rm() { echo "rm $*"; }; find() { :; }; invoke() { echo "invoke $*" >&2; }\n'


@pytest.mark.parametrize(
    ("program", "is_the_packages"), [("", True), ("/opt/pathmesh/bin/pathmesh", False), ("/opt/pathmesh-0.1-ab/bin/pathmesh", False)]
)
@pytest.mark.parametrize(("name", "action", "effect"), [("prerm", "remove", "invoke stop"), ("postrm", "purge", "/var/lib/pathmesh")])
def test_only_the_packages_own_agent_is_stopped_and_purged(tmp_path, program, is_the_packages, name, action, effect):
    unit = tmp_path / "pathmesh.service"
    if program:
        unit.write_text(f"[Service]\nExecStart={program} agent\n")
    script = (TREE / "packaging/debian" / name).read_text().replace("/etc/systemd/system/pathmesh.service", str(unit))
    script = script.replace("/run/systemd/system", str(tmp_path)).replace("deb-systemd-invoke", "invoke")
    output = subprocess.check_output(["sh", "-c", STAND_INS + script, name, action], stderr=subprocess.STDOUT, text=True)
    assert (effect in output) == is_the_packages
