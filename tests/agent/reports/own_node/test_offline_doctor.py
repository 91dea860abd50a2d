"""The doctor's checks of a stopped agent's files, which must not modify them."""

import contextlib
import shutil
import sqlite3
from collections.abc import Callable
from pathlib import Path
from typing import Any

import msgspec
import pytest

from agent.base.statedir.bootstrap import init_cluster
from agent.base.statedir.watermark import read_watermark, write_watermark
from agent.reports.own_node.offline_doctor import check_offline
from store.database.sqlite import DATABASE_FILE_NAME, Database
from tests.support.nodes import make_settings


@pytest.fixture
def settings(tmp_path: Path) -> Any:
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")
    return settings


def codes(settings: Any) -> list[str]:
    """Run the offline checks, assert that no file has changed, and return the codes of the findings."""
    before = {p: p.read_bytes() for p in settings.source.parent.rglob("*") if p.is_file() and not p.name.endswith(("-wal", "-shm"))}
    found = check_offline(settings.source)
    assert {p: p.read_bytes() for p in before} == before
    assert all(finding.message and "\n" not in finding.message and finding.hint for finding in found), found
    return [finding.code for finding in found]


def test_a_new_node_has_no_findings(settings: Any) -> None:
    assert codes(settings) == []


def test_an_uninitialized_node_is_reported(tmp_path: Path) -> None:
    settings = make_settings(tmp_path)
    assert codes(settings) == ["key-missing", "not-a-member"]
    settings.node.state_dir.mkdir(mode=0o700)
    assert codes(settings) == ["key-missing", "not-a-member"]


def test_settings_that_are_wrong_or_absent(settings: Any, tmp_path: Path) -> None:
    settings.source.write_text(settings.source.read_text() + '[web]\nlistenn = "x"\n')
    assert "settings-invalid" in codes(settings)
    assert [finding.code for finding in check_offline(tmp_path / "absent.toml")] == ["settings-missing"]


def database(settings: Any) -> Path:
    return Path(settings.node.state_dir / DATABASE_FILE_NAME)


def expose_state_dir(settings: Any) -> None:
    settings.node.state_dir.chmod(0o755)


def expose_key(settings: Any) -> None:
    (settings.node.keys_dir / "mesh.key").chmod(0o644)


def delete_watermark(settings: Any) -> None:
    (settings.node.state_dir / "guard").unlink()


def corrupt_watermark(settings: Any) -> None:
    (settings.node.state_dir / "guard").write_bytes(b"x")


def advance_watermark(settings: Any) -> None:
    watermark = read_watermark(settings.node.state_dir)
    assert watermark is not None
    write_watermark(settings.node.state_dir, msgspec.structs.replace(watermark, epoch=9))


def foreign_watermark(settings: Any) -> None:
    watermark = read_watermark(settings.node.state_dir)
    assert watermark is not None
    write_watermark(
        settings.node.state_dir, msgspec.structs.replace(watermark, birth=msgspec.structs.replace(watermark.birth, actor=b"x" * 16))
    )


def delete_database(settings: Any) -> None:
    for path in settings.node.state_dir.glob(f"{DATABASE_FILE_NAME}*"):
        path.unlink()


def overwrite_database(settings: Any) -> None:
    delete_database(settings)
    database(settings).write_bytes(b"this is no database at all" * 400)


def truncate_database(settings: Any) -> None:
    with contextlib.closing(sqlite3.connect(database(settings))) as file:
        file.execute("PRAGMA wal_checkpoint(TRUNCATE)")
    data = database(settings).read_bytes()
    delete_database(settings)
    database(settings).write_bytes(data[: len(data) // 2])


def corrupt_node_record(settings: Any) -> None:
    with contextlib.closing(sqlite3.connect(database(settings))) as file:
        file.execute("UPDATE meta SET value = x'c1' WHERE name = 'node'")
        file.commit()


@pytest.mark.parametrize(
    ("harm", "code"),
    [
        (expose_state_dir, "state-mode"),
        (expose_key, "key-mode"),
        (delete_watermark, "guard-missing"),
        (corrupt_watermark, "guard-damaged"),
        (advance_watermark, "database-restored"),
        (foreign_watermark, "guard-mismatch"),
        (delete_database, "database-lost"),
        (overwrite_database, "database-corrupt"),
        (truncate_database, "database-corrupt"),
    ],
)
def test_each_kind_of_damage_is_reported(settings: Any, harm: Callable[[Any], None], code: str) -> None:
    harm(settings)
    assert code in codes(settings)


def test_a_damaged_record_of_the_node(settings: Any) -> None:
    corrupt_node_record(settings)
    assert [finding.code for finding in check_offline(settings.source)] == ["database-corrupt"]


def test_a_checkpoint_is_checked_like_the_log(settings: Any, tmp_path: Path) -> None:
    shutil.copy(database(settings), tmp_path / "kept")
    with contextlib.closing(sqlite3.connect(database(settings))) as file:
        file.execute("DROP TABLE base")
        file.commit()
    assert codes(settings) == [], "a database of the first version has none"


@pytest.mark.anyio
async def test_a_database_in_use_is_left_alone(settings: Any) -> None:
    held = await Database.open(settings.node.state_dir)
    try:
        assert [finding.code for finding in check_offline(settings.source)] == ["already-running"]
    finally:
        await held.close()


def test_a_damaged_watermark_file_is_not_also_reported_as_missing(settings: Any) -> None:
    corrupt_watermark(settings)
    assert codes(settings) == ["guard-damaged"]


def test_a_unit_that_is_not_enabled_is_reported(settings: Any) -> None:
    units = settings.simulated_root / "etc/systemd/system"
    (units / "multi-user.target.wants").mkdir(parents=True)
    (units / "pathmesh.service").write_text("[Service]\nExecStart=/usr/bin/pathmesh agent\n")
    assert codes(settings) == ["unit-not-enabled"]
    (units / "multi-user.target.wants/pathmesh.service").symlink_to("../pathmesh.service")
    assert codes(settings) == []
