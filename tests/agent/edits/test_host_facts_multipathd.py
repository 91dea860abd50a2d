"""The options that the local multipathd uses for a LUN, by precedence: its own section, `overrides`, `devices`, `defaults`."""

from agent.cluster.view.queries.host_facts import LocalMultipathd
from apply.multipathd.topology import DaemonSnapshot, LunPaths, Map, Topology
from apply.syntax.reader import read_conf

A = "3600a098038314353763f505349676e35"
B = "3624a9370e92ace0b12e941bf000cb4d5"
C = "360014050000000100004000800000000"
CONFIG = f"""\
defaults {{
	failback "manual"
	no_path_retry "fail"
	prio "const"
}}
devices {{
	device {{
		vendor "NETAPP"
		product "LUN"
		checker "tur"
		no_path_retry "queue"
		prio "ontap"
	}}
	device {{
		vendor "^NET"
		product ".*"
		no_path_retry 12
	}}
	device {{
		vendor "PURE"
		product "FlashArray"
		prio "alua"
	}}
}}
overrides {{
	failback 7
}}
multipaths {{
	multipath {{
		wwid "{A}"
		prio "random"
	}}
}}
"""


def test_effective_options_of_a_lun_and_of_its_array_model() -> None:
    maps = (Map(uuid=A, vend="NETAPP", prod="LUN", hwhandler="1 alua"), Map(uuid=C, vend="##", prod="##", hwhandler="1 alua"))
    seen = {B: LunPaths(B, {}, False, "PURE", "FlashArray", None), "local": LunPaths("local", {}, False, "", "", None)}
    daemon = LocalMultipathd(DaemonSnapshot(7, read_conf(CONFIG), Topology(maps), seen))
    netapp, pure = daemon.arrays
    assert (netapp.name, netapp.alua) == ("NETAPP LUN", True) and (pure.name, pure.alua) == ("PURE FlashArray", False)
    assert netapp.settings == {"path_checker": "tur", "no_path_retry": "12", "prio": "ontap"}
    assert (netapp.loaded_defaults["prio"], netapp.loaded_overrides) == ("const", {"failback": "7"})
    assert daemon.effective_settings(A) == {"failback": "7", "no_path_retry": "12", "path_checker": "tur", "prio": "random", "wwid": A}
    assert daemon.effective_settings(B) == {"failback": "7", "no_path_retry": "fail", "prio": "alua"}
    assert daemon.effective_settings(C) is None and daemon.effective_settings("local") is None


def test_there_are_no_facts_before_the_daemon_was_queried() -> None:
    daemon = LocalMultipathd(None)
    assert daemon.arrays == [] and daemon.effective_settings(A) is None and daemon.array_model_of(A) is None
