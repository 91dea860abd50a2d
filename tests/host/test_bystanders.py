"""No change or task of Pathmesh stops a unit, ends a mount or fails a write on a guest that boots like a real host.

`bystanders.py` has the users of the LUNs. Each step also verifies its own effect, because a step that does nothing harms nobody. Each
function starts from the state that the previous one left.
"""

import re
import shlex
import time

import pytest

from scripts.cluster.nodes import wait_for
from scripts.hostlab.booting.array import PORTALS
from scripts.hostlab.image import RELEASES
from scripts.hostlab.node import CONF_DIR, WWIDS
from tests.host.bystanders import LUNS, SECONDS, Bystanders

ORIGINAL_NAMES = {lun: lun for lun in LUNS}
FREE_SECONDS = 120
"""How long a map must be free before the node renames it."""
DEVICE_SECTION = 'devices {\n device {\n  vendor "IET"\n  product "VIRTUAL-DISK"\n  path_grouping_policy multibus\n }\n}\n'
OVERRIDES_SECTION = "overrides {\n path_grouping_policy failover\n}\n"


def pathmesh(site, line, *, stdin="", status=0):
    done = site.host.run(*shlex.split(line), stdin=stdin, check=False, seconds=SECONDS + 30)
    assert done.code == status, f"pathmesh {line}: {done}"
    return done


def change(site, line, *, stdin="", keeps_a_name=False):
    """Make a change, wait until the node has applied it or has kept a name, and return the change's ID."""
    edit = pathmesh(site, f"{line} -o json", stdin=stdin).json()["edit"]
    wait_for_rollout(site, edit, keeps_a_name=keeps_a_name)
    return edit


def wait_for_rollout(site, edit, *, keeps_a_name=False):
    began = time.monotonic()
    [node] = pathmesh(site, f"config rollout {edit} --wait {SECONDS} -o json", status=int(keeps_a_name)).json()["nodes"]
    assert time.monotonic() - began < SECONDS, node
    assert node["code"] == "name-kept" if keeps_a_name else node["state"] == "applied", node


def configuration(site, suffix=""):
    return "".join(f"wwid: {site.wwids[lun]}\n\talias {lun}{suffix}\n\n" for lun in LUNS)


def multipaths_section(site, names):
    blocks = "".join(f" multipath {{\n  wwid {site.wwids[lun]}\n  alias {name}\n }}\n" for lun, name in names.items())
    return f"multipaths {{\n{blocks}}}\n"


def assert_names(site, **changed):
    """Assert that the kernel, multipathd and the drop-ins have the original names, except for the `changed` ones."""
    expected = ORIGINAL_NAMES | changed
    assert site.names() == expected
    written = {}
    for block in re.findall(r"multipath \{[^}]*", site.shell(f"cat {CONF_DIR}/*.conf")):
        options = dict(re.findall(r'(\w+) "(.*)"', block))
        if "alias" in options:
            written[options["wwid"]] = options["alias"]
    for names in (site.host.maps(), written):
        assert {lun: names.get(wwid, wwid) for lun, wwid in site.wwids.items()} == expected


def tables_with(site, pattern):
    """Return the number of maps whose table in the kernel matches."""
    return len(re.findall(f"(?m)^.*{pattern}", site.shell("dmsetup table --target multipath")))


def wait_until_it_passes(site, line):
    try:
        wait_for(line, lambda: site.host.run(*line.split(), check=False).code == 0, 60, 2)
    except AssertionError:
        pathmesh(site, line)  # The last attempt reports the command's output.


def wait_for_postponed_removals(site, count):
    def codes():
        return [error["code"] for error in site.host.apply()["errors"]]

    wait_for(f"{count} removals are postponed", lambda: codes().count("prune-deferred") == count, SECONDS, 0.5)


def start_agent(site, **settings):
    site.host.configure(debounce_ms=200, **settings)
    pathmesh(site, f"init --cluster lab --{settings.get('mode', 'manage')}")
    site.host.start_agent()


def restart_agent(site, **settings):
    site.host.stop_agent()
    site.host.configure(debounce_ms=200, **settings)
    site.host.start_agent()


def reconfigure_by_hand(site):
    with site.unharmed_by("multipathd reconfigure"):
        before = site.names()
        site.host.reconfigure()
        assert site.names() == before


def set_up_a_new_host(site):
    start_agent(site)
    change(site, "config apply -", stdin=configuration(site))
    site.attach()
    site.create()
    assert_names(site)


def rename_a_mounted_map(site):
    with site.unharmed_by("lun set alias"):
        renaming = change(site, "lun set ledger alias=accounts", keeps_a_name=True)
        assert_names(site)
        assert "name-kept" in pathmesh(site, "lun show accounts -o json").out
        wait_until_it_passes(site, "check")
    with site.unharmed_by("giving a kept name to another LUN"):
        assert "ledger" in pathmesh(site, "lun set swap alias=ledger", status=1).err
    with site.unharmed_by("a new option while a name is kept"):
        assert tables_with(site, "round-robin") == 0
        change(site, "defaults set path-selector=round-robin")
        assert tables_with(site, "round-robin") == len(LUNS)
    with site.unharmed_by("apply --now while the map is mounted"):
        pathmesh(site, "apply --now")
        assert_names(site)
    site.stop("ledger")
    with site.unharmed_by("apply --now while the map is free"):
        pathmesh(site, "apply --now")
        assert_names(site, ledger="accounts")
        wait_for_rollout(site, renaming)
    site.start("ledger")
    with site.unharmed_by("config revert"):
        change(site, f"config revert {renaming}", keeps_a_name=True)
        assert_names(site, ledger="accounts")


def rename_all_maps(site):
    with site.unharmed_by("lun unset alias"):
        change(site, "lun unset sliced alias", keeps_a_name=True)
        assert_names(site, ledger="accounts")
    with site.unharmed_by("config import"):
        change(site, "config import -", stdin=multipaths_section(site, {lun: f"{lun}-b" for lun in LUNS}), keeps_a_name=True)
        assert_names(site, ledger="accounts", swap="swap-b", pool="pool-b")
    with site.unharmed_by("config apply"):
        change(site, "config apply -", stdin=configuration(site, "-c"), keeps_a_name=True)
        assert_names(site, ledger="accounts", swap="swap-c", pool="pool-c")
        assert "global_filter" in pathmesh(site, "lun show fenced-c").out
    reconfigure_by_hand(site)


def remove_the_luns(site):
    before = site.names()
    for line, removed in (("lun rm ledger-c archive-c", 2), ("config apply /dev/null", len(LUNS))):
        with site.unharmed_by(line):
            pathmesh(site, line)
            wait_for_postponed_removals(site, removed)
            assert_names(site, **before)
    reconfigure_by_hand(site)


def use_the_automount(site):
    with site.unharmed_by("the first use of the automount"):
        assert "/srv/archive" not in site.shell("findmnt -t ext4")
        site.shell("test -d /srv/archive/lost+found")


def set_up_an_unmanaged_host(site):
    """Only `vault` has an alias, because Pathmesh refuses to discard a name such as mpatha while crypttab contains it."""
    site.guest.write("/etc/multipath.conf", "defaults {\n user_friendly_names yes\n}\n" + multipaths_section(site, {"vault": "vault"}))
    site.guest.write(WWIDS, "".join(f"/{wwid}/\n" for wwid in site.wwids.values()))
    site.host.reconfigure()
    site.attach()
    site.create()


def take_over(site):
    generated = site.names()
    assert generated["ledger"].startswith("mpath")
    with site.unharmed_by("the first apply"):
        start_agent(site)
        change(site, "config import /etc/multipath.conf")
        assert_names(site, **generated)
    with site.unharmed_by("a take-over without accept_renames"):
        # `sliced` stays unmanaged for now, but accept_renames discards its generated name too.
        names = {lun: lun for lun in LUNS if lun != "sliced"}
        pathmesh(site, "config import -", stdin=multipaths_section(site, names))
        wait_for("the node refuses", lambda: "foreign-map-affected" in site.host.codes(), SECONDS, 0.5)
        assert_names(site, **generated)
    with site.unharmed_by("a take-over with accept_renames"):
        restart_agent(site, accept_renames=True)
        pathmesh(site, "apply --now")
        assert_names(site, **{lun: generated[lun] for lun in ("ledger", "sliced", "archive", "fenced")})
    with site.unharmed_by("lun add"):
        change(site, f"lun add {site.wwids['sliced']} --alias sliced", keeps_a_name=True)
    site.shell("rm /etc/multipath.conf")
    reconfigure_by_hand(site)
    site.stop("ledger", "sliced", "archive")
    with site.unharmed_by("the end of the take-over"):
        pathmesh(site, "apply --now")
        assert_names(site, fenced=generated["fenced"])
    with site.unharmed_by("the printed rule for LVM's filter"):
        [rule] = re.findall(r'"a\|\S+\|"', pathmesh(site, "lun show fenced").out)
        site.filter_by_name(rule)
        pathmesh(site, "apply --now")
        assert_names(site)
    site.filter_by_name()
    site.start("ledger", "sliced", "archive")


def reboot_with_new_names(site):
    """In monitor mode, the node stores a change without applying it. It then meets the change at the boot, as if it had been off."""
    before = site.names()
    with site.unharmed_by("new names after an empty configuration"):
        change(site, "config apply -", stdin=configuration(site, "-c").replace("sliced-c", "sliced"), keeps_a_name=True)
        assert_names(site, **before)
    with site.unharmed_by("a change in monitor mode"):
        restart_agent(site, mode="monitor")
        edit = pathmesh(site, "config apply - -o json", stdin=configuration(site, "-d")).json()["edit"]
        assert_names(site, **before)
    with site.unharmed_by("a reboot with kept names and a new change"):
        site.host.configure(debounce_ms=200, mode="manage")
        site.reboot()
        wait_for_rollout(site, edit, keeps_a_name=True)
        pathmesh(site, "apply --now")
        assert_names(site, ledger="accounts", swap="swap-d", pool="pool-d")
    with site.unharmed_by("a crash of the agent"):
        site.host.stop_agent("KILL")
        site.host.start_agent()
        wait_for_rollout(site, edit, keeps_a_name=True)
        assert_names(site, ledger="accounts", swap="swap-d", pool="pool-d")


def change_options(site):
    with site.unharmed_by("defaults set"):
        change(site, "defaults set no-path-retry=30 polling-interval=7 fast-io-fail-tmo=25 max-sectors-kb=256")
        assert tables_with(site, "queue_if_no_path") == len(LUNS)
        assert "\tpolling_interval 7\n" in site.shell("multipathd show config local")
    with site.unharmed_by("lun set"):
        change(site, f"lun set {site.wwids['sliced']} path-selector=queue-length skip-kpartx=yes")
        assert tables_with(site, "queue-length") == 1
    with site.unharmed_by("lun unset"):
        change(site, f"lun unset {site.wwids['sliced']} path-selector skip-kpartx")
        assert tables_with(site, "queue-length") == 0
    with site.unharmed_by("defaults unset"):
        change(site, "defaults unset polling-interval fast-io-fail-tmo max-sectors-kb")
        assert "\tpolling_interval 5\n" in site.shell("multipathd show config local")


def change_the_overrides(site):
    two_groups = "service-time.*service-time"
    with site.unharmed_by("a device section"):
        assert tables_with(site, two_groups) == len(LUNS)
        change(site, "overrides set -", stdin=DEVICE_SECTION)
        assert tables_with(site, two_groups) == 0
    with site.unharmed_by("an overrides section and a blacklist"):
        change(site, "overrides set -", stdin=DEVICE_SECTION + OVERRIDES_SECTION + 'blacklist {\n wwid ".*"\n}\n')
        assert tables_with(site, two_groups) == len(LUNS)
        assert 'wwid ".*"' in site.shell("multipathd show config local")
    with site.unharmed_by("a blacklist of the paths in use"):
        assert "blacklist" in pathmesh(site, "overrides set -", stdin='blacklist {\n devnode "^sd"\n}\n', status=1).err
    with site.unharmed_by("overrides clear"):
        change(site, "overrides clear")
        assert 'wwid ".*"' not in site.shell("multipathd show config local")


def grow_the_luns(site):
    luns = ("sliced", "vault", "pool")
    site.grow(luns, 96)
    for lun in luns:
        with site.unharmed_by(f"lun resize {lun}"):
            pathmesh(site, f"lun resize {site.wwids[lun]} {'--pvresize' if lun == 'pool' else ''}")
            assert int(site.shell(f"blockdev --getsize64 {site.host.disk(site.wwids[lun])}")) == 96 << 20
    assert int(site.shell("vgs --noheadings --nosuffix --units b -o vg_size data")) > 64 << 20


def add_and_retire_a_neighbour(site):
    number = len(LUNS) + 1
    wwid = site.target.wwid(number)
    site.array.map(site.target, number)
    with site.unharmed_by("lun rescan and lun add"):
        assert wwid in pathmesh(site, "lun rescan").out
        change(site, f"lun add {wwid} --alias neighbour")
        site.host.disk(wwid, "neighbour")
    with site.unharmed_by("storage create-vg"):
        pathmesh(site, "storage add multipath san")
        change(site, f"storage add lvm guests vgname=guests base=san:{wwid}")
        wait_until_it_passes(site, "storage create-vg guests --dry-run")
        pathmesh(site, "storage create-vg guests")
        site.shell("lvcreate -an -Zn -n disk -L 8M guests")
    with site.unharmed_by("storage activate and deactivate"):
        pathmesh(site, "storage activate guests disk")
        assert site.guest.exists("/dev/guests/disk")
        pathmesh(site, "storage deactivate guests disk")
        assert not site.guest.exists("/dev/guests/disk")
    with site.unharmed_by("storage rm and lun retire"):
        change(site, "storage rm guests san")
        pathmesh(site, "lun retire neighbour --yes --with-volumes")
        assert wwid not in site.shell("multipathd show paths format %w; dmsetup info -c")
    with site.unharmed_by("lun retire of a mounted LUN"):
        assert "/srv/sliced" in pathmesh(site, f"lun retire {site.wwids['sliced']} --yes --with-volumes", status=1).err


def log_in_and_retire_a_dead_lun(site):
    target = site.array.add_target("other")
    with site.unharmed_by("storage add iscsi"):
        pathmesh(site, f"lun add {target.wwid()} --alias other")
        pathmesh(site, f"storage add iscsi second target={target.iqn} portals={','.join(PORTALS)} multipath=1 login=yes")
        wait_for("the map has both paths", lambda: len(site.host.path_ids(target.wwid())) == len(PORTALS), SECONDS, 1)
        wait_until_it_passes(site, "config rollout")
    with site.unharmed_by("lun retire --dead"):
        change(site, "storage rm second")
        site.array.unmap(target, 1)
        wait_for("the paths have failed", lambda: f"{target.wwid()} active" not in site.paths(), SECONDS, 1)
        pathmesh(site, "lun retire other --dead --yes")
        assert target.wwid() not in site.shell("multipathd show paths format %w; dmsetup info -c")


def rename_after_two_free_minutes(site):
    """The steps that concern other LUNs fill the wait. fstab has the old name of `ledger`, and crypttab that of `vault`."""
    before = site.names()
    site.shell("echo '/dev/mapper/accounts /mnt ext4 noauto 0 0' >> /etc/fstab; systemctl daemon-reload")
    site.stop("ledger", "vault")
    with site.unharmed_by("apply --now with old names in fstab and crypttab"):
        pathmesh(site, "apply --now")
        assert_names(site, **before)
    site.start("ledger", "vault")
    freed = time.monotonic()
    site.stop("archive")
    for work in (change_options, change_the_overrides, grow_the_luns, add_and_retire_a_neighbour, log_in_and_retire_a_dead_lun):
        work(site)
        assert site.names() == before or time.monotonic() - freed >= FREE_SECONDS
    with site.unharmed_by("the rename of a free map"):
        wait_for("the free map is renamed", lambda: site.names() != before, FREE_SECONDS + SECONDS, 2)
        assert time.monotonic() - freed >= FREE_SECONDS
        assert_names(site, **before | {"archive": "archive-d"})
        wait_for("the log has the rename", lambda: "renamed from archive to archive-d" in site.host.log(), SECONDS, 1)
    site.start("archive")


def leave(site):
    before = site.names()
    with site.unharmed_by("leave --purge"):
        pathmesh(site, "leave --purge")
        assert pathmesh(site, "apply").out.count("prune-deferred") == len(LUNS)
        site.host.stop_agent()
        assert_names(site, **before)
    reconfigure_by_hand(site)


@pytest.mark.parametrize("release", ["trixie"])
def test_no_rename_harms_a_bystander(booting):
    with booting("n1") as lab:
        site = Bystanders(lab)
        set_up_a_new_host(site)
        rename_a_mounted_map(site)
        rename_all_maps(site)
        remove_the_luns(site)
        use_the_automount(site)


@pytest.mark.nightly
@pytest.mark.parametrize("release", RELEASES)
def test_no_change_or_task_harms_a_bystander(booting):
    with booting("n1") as lab:
        site = Bystanders(lab)
        set_up_an_unmanaged_host(site)
        take_over(site)
        rename_a_mounted_map(site)
        rename_all_maps(site)
        remove_the_luns(site)
        reboot_with_new_names(site)
        rename_after_two_free_minutes(site)
        leave(site)
        use_the_automount(site)
