"""Renames and unset options as an admin sees them, on two complete agents in virtual time."""

import json
import re

import pytest

from store.limits import limit
from tests.agent.cluster.san.setups.nodes import virtual_nodes

pytestmark = pytest.mark.slow

A = "3600140500000000a0000000000000001"
B = "3600140500000000b0000000000000002"


def write_luns(node, *mounted):
    lines = []
    for number, wwid in enumerate((A, B)):
        lines += ["[[lun]]", f'wwid = "{wwid}"', 'vendor = "LAB"', 'product = "SAN"', 'rev = "1"', "size_bytes = 67108864"]
        lines += [f'mount = "/srv/{number}"' if wwid in mounted else 'volume_group = "vg"']
        for host, letter in enumerate("ab"):
            lines += ["[[lun.path]]", f'dev = "sd{letter}{"ab"[number]}"', f'hcil = "{host}:0:0:{number}"']
    node.luns.write_text("\n".join(lines) + "\n")


def write_on_host(node, name, text):
    file = node._settings.simulated_root / name
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)


def name_on(node):
    return next(mpath["name"] for mpath in json.loads(node.ask_host("show maps json"))["maps"] if mpath["uuid"] == A)


def ask(node, *arguments):
    return json.loads(node.run(*arguments, "--json", check=False).stdout)


def warnings(node, *arguments):
    return {warning["code"]: warning["message"] for warning in ask(node, *arguments)["warnings"]}


def rollout(cluster, *edit):
    cluster.wait(5)
    return {node["node"]: (node["state"], node["code"]) for node in ask(cluster.nodes[0], "config", "rollout", *edit)["nodes"]}


def findings(node, code):
    return [finding for finding in ask(node, "lun", "show", A)["health"]["findings"] if finding["code"] == code]


APPLIED = {"n1": ("applied", None), "n2": ("applied", None)}
KEPT = {**APPLIED, "n2": ("failed", "name-kept")}


@pytest.fixture
def cluster():
    """Yield two nodes with the LUNs `ledger` and `spare`. n2 has mounted the first."""
    with virtual_nodes(2) as cluster:
        for node in cluster.nodes:
            write_luns(node)
        with cluster.running():
            n1, n2 = cluster.nodes
            n1.run("lun", "add", A, "--alias", "ledger")
            n1.run("lun", "add", B, "--alias", "spare")
            n1.run("config", "rollout", "--wait")
            write_luns(n2, A)
            cluster.wait(40)
            yield cluster


def test_a_rename_waits_on_the_node_with_the_mount_and_every_command_says_so(cluster):
    n1, n2 = cluster.nodes
    waits = warnings(n1, "lun", "set", "ledger", "alias=books", "--dry-run")["rename-waits"]
    assert "n2" in waits and "/srv/0" in waits and "n1" not in waits
    edit = ask(n1, "lun", "set", "ledger", "alias=books")["edit"]
    assert rollout(cluster) == KEPT
    assert (name_on(n1), name_on(n2)) == ("books", "ledger")
    for command in (("config", "rollout", "--wait"), ("lun", "show", "books")):
        text = " ".join(n1.run(*command, check=False).stdout.split())
        assert "'ledger'" in text and "/srv/0" in text and "pathmesh apply --now" in text
    assert n1.run("config", "rollout", "--wait", check=False).returncode == 1
    assert [finding["nodes"] for finding in findings(n1, "name-kept")] == [["n2"]]
    assert n1.run("check", check=False).returncode == 0

    n1.run("lun", "set", "books", "no-path-retry=9")
    assert rollout(cluster) == APPLIED
    n2.stop()
    assert rollout(cluster, edit) == KEPT
    n2.start_agent()

    write_luns(n2)
    cluster.wait(100)
    assert rollout(cluster, edit) == KEPT
    cluster.wait_for("the map is renamed", lambda: name_on(n2) == "books", 100)
    assert rollout(cluster, edit) == APPLIED


def test_a_name_that_is_or_would_be_kept_is_refused_for_another_lun(cluster):
    n1, n2 = cluster.nodes
    swapped = f"wwid: {A}\n\talias spare\n\nwwid: {B}\n\talias ledger\n"

    def is_refused(*arguments, **options):
        done = n1.run(*arguments, check=False, **options)
        return done.returncode != 0 and "two disks" in done.stderr

    assert is_refused("config", "apply", "-", stdin=swapped)
    write_luns(n2)
    cluster.wait(40)
    assert not is_refused("config", "apply", "-", "--dry-run", stdin=swapped)
    write_on_host(n2, "etc/fstab", "/dev/mapper/ledger /srv ext4 noauto\n")
    assert is_refused("config", "apply", "-", stdin=swapped), "the nodes read their files again"

    n1.run("lun", "set", "ledger", "alias=books")
    assert rollout(cluster) == KEPT
    write_on_host(n2, "etc/fstab", "")
    assert is_refused("lun", "set", "spare", "alias=ledger")
    n2.run("apply", "--now")
    n1.run("lun", "set", "spare", "alias=ledger")
    assert rollout(cluster) == APPLIED


@pytest.mark.parametrize(
    ("file", "text"),
    [
        ("etc/systemd/system/db.service", "[Service]\nExecStart=/bin/db /dev/mapper/books\n"),
        ("etc/libvirt/qemu/db.xml", "<domain><name>db</name><devices><disk><source dev='/dev/mapper/books'/></disk></devices></domain>"),
    ],
)
def test_a_kept_name_is_a_warning_if_something_needs_the_new_one(cluster, file, text):
    n1, n2 = cluster.nodes
    write_on_host(n2, file, text)
    n1.run("lun", "set", "ledger", "alias=books")
    cluster.wait(30)
    assert [finding["nodes"] for finding in findings(n1, "name-needed")] == [["n2"]]
    assert n1.run("check", check=False).returncode == 1


def test_the_dry_run_prints_the_rule_that_lets_a_filtered_group_be_renamed(cluster):
    n1, n2 = cluster.nodes
    write_luns(n2)
    n1.luns.write_text(n1.luns.read_text().replace('"vg"', '"vg"\nguest = [{id = 101, disk = "lv"}]', 1))
    cluster.wait(40)
    conf = 'devices {{ filter = [ {}"a|/dev/mapper/ledger|", "r|.*|" ] }}'
    write_on_host(n1, "etc/lvm/lvm.conf", conf.format(""))
    assert "rename-waits" not in warnings(n2, "lun", "set", "ledger", "alias=ledger-b", "--dry-run")
    swapped = f"wwid: {A}\n\talias spare\n\nwwid: {B}\n\talias ledger\n"
    assert "LVM's filter" in n2.run("config", "apply", "-", stdin=swapped, check=False).stderr
    text = n2.run("lun", "set", "ledger", "alias=books", "--dry-run").stderr
    [rule] = re.findall(r'"a\|\S+\|"', text)
    assert "n1 keeps the name" in text and "older agent" not in text

    n2.run("lun", "set", "ledger", "alias=books")
    assert rollout(cluster) == {**APPLIED, "n1": ("failed", "name-kept")}
    assert rule in n2.run("lun", "show", "books").stdout.replace("\n", " ")
    write_on_host(n1, "etc/lvm/lvm.conf", conf.format(f"{rule}, "))
    n1.run("apply", "--now")
    assert name_on(n1) == "books"
    renames = [event for event in n1.get("/v1/events")["events"] if event["kind"] == "map-renamed"]
    assert [(event["wwid"], event["old_name"], event["new_name"]) for event in renames][-1] == (A, "ledger", "books")


def test_the_dry_run_has_the_step_for_pacemaker(cluster):
    n1, n2 = cluster.nodes
    write_on_host(n2, "var/lib/pacemaker/cib/cib.xml", '<nvpair name="device" value="/dev/mapper/ledger"/><nvpair value="s3cret"/>')
    found = {warning["code"]: warning for warning in ask(n1, "lun", "set", "ledger", "alias=books", "--dry-run")["warnings"]}
    assert found["rename-waits"]["hint"].startswith("Stop the Pacemaker resource")
    assert "s3cret" not in n1.run("dump").stdout


def test_names_that_do_not_fit_into_the_report_still_fail_their_rollout(cluster, monkeypatch):
    monkeypatch.setattr("apply.cells.apply_outcome.limit", lambda name: 1 if name == "kept_names" else limit(name))
    n1, n2 = cluster.nodes
    write_luns(n2, A, B)
    n1.run("lun", "set", "ledger", "alias=books")
    n1.run("lun", "set", "spare", "alias=extra")
    assert rollout(cluster) == KEPT


def test_the_table_of_values_has_the_name_that_a_node_keeps(cluster):
    n1 = cluster.nodes[0]
    n1.run("lun", "set", "ledger", "alias=books")
    assert rollout(cluster) == KEPT
    entries = [entry for entry in ask(n1, "lun", "show", A)["health"]["values"] if entry["option"] == "alias"]
    assert [(entry["value"], entry["source"], entry["nodes"]) for entry in entries] == [
        ("books", "lun", ["n1"]),
        ("ledger", "name-kept", ["n2"]),
    ]


def test_the_value_that_takes_over_after_an_unset_is_named_with_its_file(cluster):
    n1, n2 = cluster.nodes
    own = f"multipaths {{\n multipath {{\n wwid {A}\n alias ledger\n no_path_retry queue\n reservation_key 0x5ec2e7\n }}\n}}\n"
    for node in cluster.nodes:
        (node.etc / "conf.d/10-old.conf").write_text(own + ("defaults {\n failback immediate\n}\n" if node.name == "n2" else ""))
    n1.run("defaults", "set", "failback=manual")
    n1.run("lun", "set", "ledger", "no-path-retry=5")
    assert rollout(cluster) == APPLIED
    assert "no_path_retry" not in findings(n1, "local-value")[0]["message"]

    n1.run("lun", "unset", "ledger", "no-path-retry")
    assert rollout(cluster) == dict.fromkeys(APPLIED, ("applied", "local-value"))
    for command in (("config", "rollout"), ("apply",)):
        assert "10-old.conf: no_path_retry queue" in " ".join(n1.run(*command).stdout.split())
    assert re.search(r"no-path-retry +queue +each host's 10-old.conf", n1.run("lun", "show", "ledger").stdout)
    assert "5ec2e7" not in n1.run("dump").stdout + n1.run("lun", "show", "ledger").stdout
    assert "10-old.conf" not in n1.run("lun", "show", "spare").stdout

    n1.run("defaults", "unset", "failback")
    assert rollout(cluster) == {**APPLIED, "n2": ("applied", "local-value")}
    assert not warnings(n1, "lun", "unset", "ledger", "alias").keys() & {"alias-changed", "rename-waits"}
    assert rollout(cluster) == dict.fromkeys(APPLIED, ("applied", "local-value"))
    assert name_on(n1) == name_on(n2) == "ledger"
    assert "alias-changed" in warnings(n1, "lun", "unset", "spare", "alias")


def test_the_rollout_of_an_emptied_configuration_says_which_map_remains(cluster):
    n1, n2 = cluster.nodes
    n1.run("config", "apply", "/dev/null")
    assert rollout(cluster) == {**APPLIED, "n2": ("committed", "prune-deferred")}
    assert name_on(n2) == "ledger"
    assert "two disks" in n1.run("lun", "add", B, "--alias", "ledger", check=False).stderr


def test_the_rollout_and_the_lun_show_a_postponed_removal(cluster):
    n1, _ = cluster.nodes
    n1.run("lun", "set", "ledger", "disable=1")
    assert rollout(cluster) == {**APPLIED, "n2": ("applied", "prune-deferred")}
    assert [finding["nodes"] for finding in findings(n1, "prune-deferred")] == [["n2"]]
    n1.run("lun", "set", "spare", "no-path-retry=9")
    assert rollout(cluster) == APPLIED


def test_the_dry_run_knows_the_names_that_the_hosts_own_files_give(cluster):
    n1, n2 = cluster.nodes
    vendors_file = n2.etc / "conf.d/10-vendor.conf"
    vendors_file.write_text('devices {\n device {\n vendor "LAB"\n product "SAN"\n user_friendly_names yes\n }\n}\n')
    (n1.etc / "conf.d/10-old.conf").write_text(f"multipaths {{\n multipath {{\n wwid {B}\n alias former\n }}\n}}\n")

    found = warnings(n1, "lun", "unset", "spare", "alias", "--dry-run")
    assert found["friendly-name"].endswith(f"the apply will fail on n2 ({vendors_file}, line 5)")
    assert found["alias-changed"].endswith("'former' on n1")

    vendors_file.unlink()
    assert "friendly-name" not in warnings(n1, "lun", "unset", "spare", "alias")
    assert {state for state, _ in rollout(cluster).values()} == {"applied"}
    assert "/dev/mapper/former" in warnings(n1, "lun", "set", B, "alias=extra", "--dry-run")["alias-changed"]


def test_a_guest_refuses_a_rename_and_its_silent_node_keeps_the_name(cluster):
    n1, n2 = cluster.nodes
    write_luns(n2)
    domain = "<domain><devices><disk><source dev='{}'/></disk></devices></domain>"
    write_on_host(n2, "etc/libvirt/qemu/billing.xml", domain.format("/dev/mapper/ledger"))
    link = f"/dev/disk/by-id/dm-uuid-mpath-{A}"
    for command in (("lun", "set", "ledger", "alias=books", "--dry-run"), ("lun", "unset", "ledger", "alias"), ("lun", "rm", "ledger")):
        refusal = n1.run(*command, check=False)
        assert refusal.returncode == 1 and "billing" in refusal.stderr and link in refusal.stderr

    n2.stop()
    cluster.wait(30)
    assert "billing" in warnings(n1, "lun", "set", "ledger", "alias=books")["rename-waits"]
    n2.start_agent()
    cluster.wait(30)
    assert rollout(cluster) == KEPT and name_on(n2) == "ledger"

    write_on_host(n2, "etc/libvirt/qemu/billing.xml", domain.format(link))
    n2.run("apply", "--now")
    assert name_on(n2) == "books"
    edit = ask(n1, "lun", "set", "books", "alias=journal")["edit"]
    assert rollout(cluster) == APPLIED

    write_on_host(n2, "etc/libvirt/qemu/billing.xml", domain.format("/dev/mapper/journal"))
    refusal = n1.run("config", "revert", edit, check=False)
    assert refusal.returncode == 1 and "billing" in refusal.stderr
    for node in cluster.nodes:
        node.luns.write_text(re.sub(r'(hcil = "\d:0:0:0")', r'\1\nstate = "faulty"', node.luns.read_text()))
    cluster.wait(30)
    n1.run("lun", "retire", A, "--dead", "--yes", "--no-wait", "--lose-queued-writes")


def test_a_dry_run_knows_the_device_lines_of_mdadm(cluster):
    n1, n2 = cluster.nodes
    write_on_host(n2, "etc/mdadm/mdadm.conf", "DEVICE /dev/mapper/spare")
    assert "mdadm.conf" in warnings(n1, "lun", "set", "spare", "alias=books", "--dry-run")["rename-waits"]


def test_a_map_that_mdadm_needs_is_not_retired_and_its_name_goes_to_no_other_lun(cluster):
    n1, n2 = cluster.nodes
    for node in cluster.nodes:
        node.luns.write_text(re.sub(r"(volume_group|mount) = .*", "", node.luns.read_text()))
    write_on_host(n2, "etc/mdadm/mdadm.conf", "DEVICE /dev/mapper/spare\nARRAY /dev/md0 devices=/dev/mapper/spare")
    cluster.wait(40)
    assert "mdadm.conf" in n1.run("lun", "show", "spare", "--users").stdout
    refusal = n1.run("lun", "retire", "spare", "--dry-run", check=False)
    assert refusal.returncode == 1 and "mdadm.conf" in refusal.stdout + refusal.stderr

    n1.run("lun", "rm", "spare")
    assert rollout(cluster) == {**APPLIED, "n2": ("applied", "prune-deferred")}
    refusal = n1.run("lun", "set", "ledger", "alias=spare", check=False)
    assert refusal.returncode == 1 and "two disks" in refusal.stderr

    write_on_host(n2, "etc/mdadm/mdadm.conf", "DEVICE /dev/mapper/*")
    n2.run("apply", "--now")
    cluster.wait(5)
    n1.run("lun", "set", "ledger", "alias=spare")
    assert rollout(cluster) == APPLIED
