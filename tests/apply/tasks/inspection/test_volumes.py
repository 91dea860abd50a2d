"""The volume groups and logical volumes that an inspection finds on a LUN."""

import pytest

from tests.apply.tasks.inspected_host import InspectedHost, codes

pytestmark = pytest.mark.anyio


@pytest.fixture
def host(tmp_path):
    host = InspectedHost(tmp_path)
    host.inactive_volume()
    return host


@pytest.mark.parametrize("fields", [{"vg_name": "", "vg_uuid": ""}, {"vg_missing_pv_count": "1"}], ids=["no metadata", "missing member"])
async def test_a_group_is_shared_even_if_its_other_disks_cannot_be_named(host, fields):
    host.reports["pvs"][0] |= fields
    inspection = await host.inspect()
    assert inspection.other_disks and "retire-shared-group" in codes(inspection)


async def test_the_volumes_of_an_exported_group_are_listed_without_the_internal_ones(host):
    volume = host.reports["lvs"].pop()
    host.reports["segments"] = [volume, volume | {"lv_name": "[pool_tdata]"}, volume | {"lv_name": ""}]
    assert (await host.inspect()).inactive_volumes == ("my-vg/vm-1", "-dos/0")


@pytest.mark.parametrize(
    ("fields", "is_listed"),
    [({}, True), ({"pv_uuid": "P2"}, False), ({"lv_name": ""}, False), ({"seg_start": "4194304"}, False)],
    ids=["start of the volume", "other disk", "free space", "later segment"],
)
async def test_only_a_signature_at_the_start_of_a_volume_on_the_lun_counts(host, fields, is_listed):
    host.write("etc/fstab", "UUID=inside /srv ext4 defaults 0 0")
    host.reports["segments"][0] |= fields
    inspection = await host.inspect()
    assert inspection.lvm_known and bool(inspection.listed_in) == is_listed
