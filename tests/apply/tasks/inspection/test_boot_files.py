"""The references to devices in the files that a host boots with."""

from apply.tasks.inspection.boot_files import read_references


def test_only_an_entry_of_crypttab_creates_a_device(tmp_path):
    (tmp_path / "etc").mkdir()
    (tmp_path / "etc/crypttab").write_text("vault /dev/mapper/old none luks\n")
    (tmp_path / "etc/fstab").write_text("/dev/mapper/vault /srv ext4 defaults 0 0\n")
    references, _ = read_references(tmp_path)
    assert {entry.device: entry.creates for entry in references} == {"/dev/mapper/old": "vault", "/dev/mapper/vault": ""}
