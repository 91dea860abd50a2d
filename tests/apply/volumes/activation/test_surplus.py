"""The volumes of shared groups that a boot activates without need."""

from dataclasses import dataclass

import pytest

from apply.volumes.activation.surplus import read_surplus
from store.codes.storages import LVM_GARBAGE
from store.errors import UnavailableError
from tests.apply.volumes.activation.peers import volume_row

pytestmark = pytest.mark.anyio

VOLUMES = ("root/var", "san/a", "san/b")


@dataclass
class FakeLvm:
    """A stand-in for `Lvm` on a host that has the `VOLUMES`, and no list in its settings."""

    autoactivates: bool = True
    lists_volumes: bool = True

    async def activated_at_boot(self, group):
        return self.autoactivates

    async def volumes_at_boot(self):
        return set(VOLUMES if self.autoactivates else ())

    async def volumes(self, group):
        if not self.lists_volumes:
            raise UnavailableError("lvm's list of volumes cannot be read", code=LVM_GARBAGE)
        return {"a": "a", "b": "b"}

    async def protected_groups(self):
        return set()

    async def rows(self, *arguments, only):
        return [volume_row(name) for name in VOLUMES]

    async def setting(self, name):
        return None


@pytest.mark.parametrize(("needed", "entries"), [([], ["root"]), (["san/a"], ["root", "san/a"])])
async def test_the_list_allows_only_the_needed_volumes_of_a_shared_group(tmp_path, needed, entries):
    surplus = await read_surplus(FakeLvm(), tmp_path, ["san"], needed)
    assert (surplus.groups, surplus.volume_list.entries) == (["san"], entries)


@pytest.mark.parametrize(("lvm", "needed"), [(FakeLvm(autoactivates=False), []), (FakeLvm(), ["san/a", "san/b"])])
async def test_a_boot_that_activates_nothing_else_has_no_surplus(tmp_path, lvm, needed):
    surplus = await read_surplus(lvm, tmp_path, ["san"], needed)
    assert not surplus.groups and surplus.volume_list is None


async def test_an_unneeded_group_is_reported_even_if_its_volumes_cannot_be_listed(tmp_path):
    surplus = await read_surplus(FakeLvm(lists_volumes=False), tmp_path, ["san"], [])
    assert (surplus.groups, surplus.volume_list) == (["san"], None)
