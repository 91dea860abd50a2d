"""Golden messages and signatures: every later version must read the data that released versions sent, with the same result.

`python -m scripts.golden` created the files in tests/data/golden. They are never regenerated. A format change requires a new
protocol version with its own directories.
"""

import hashlib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey

from gossip.causal_stability import clock_hash
from gossip.wire import codec
from gossip.wire.ed25519 import verify_signature
from gossip.wire.messages import MESSAGE_TYPES, Digest, WireMessage, class_name
from scripts.golden import frames, sample_members
from scripts.golden.__main__ import DIRECTORIES, EDITS_DIRECTORY, FRAMES, SUMS, main
from store.health.cells import Cell
from store.health.streams import CellEntry, Head, HealthStream, digest_entry, head_body, map_hash, store_own_entry
from store.replica import snapshot
from store.replica.edits import decode_edit, encode_body, seal
from store.replica.feature_level import KIND_LEVELS
from store.replica.replica import Admission, Replica

DIRECTORY = Path(__file__).parents[1] / "data" / "golden"


def files(what: str, suffix: str) -> list[Path]:
    """Return the golden files of every version."""
    return sorted(path for directory in DIRECTORY.glob(f"{what}-*") for path in directory.glob(f"*{suffix}"))


def content(path: Path) -> Any:
    """Return the expected content of a golden file, from its JSON companion."""
    return msgspec.json.decode(path.with_suffix(".json").read_bytes())


def differences(expected: Any, found: Any, where: str = "") -> Iterator[str]:
    """Yield the differences from the expected JSON. A field missing from the JSON was added later and must have its default."""
    if isinstance(found, msgspec.Struct):
        fields = {field.name: field for field in msgspec.structs.fields(found)}
        yield from (f"{where}.{name}: gone" for name in expected if name not in fields)
        for name, field in fields.items():
            value = getattr(found, name)
            if name in expected:
                yield from differences(expected[name], value, f"{where}.{name}")
            elif value != field.default:
                yield f"{where}.{name}: {value!r} out of nothing"
    elif isinstance(found, dict):
        plain = {name.hex() if isinstance(name, bytes) else name: value for name, value in found.items()}
        yield from (f"{where}[{name}]" for name in plain.keys() ^ expected.keys())
        for name in plain.keys() & expected.keys():
            yield from differences(expected[name], plain[name], f"{where}[{name}]")
    elif isinstance(found, list | tuple):
        if len(found) != len(expected):
            yield f"{where}: {len(found)} where {len(expected)} were"
        for n, (one, other) in enumerate(zip(expected, found, strict=False)):
            yield from differences(one, other, f"{where}[{n}]")
    elif (found.hex() if isinstance(found, bytes) else found) != expected or isinstance(found, bool) is not isinstance(expected, bool):
        yield f"{where}: {found!r} where {expected!r} was"


def test_differences_are_found() -> None:
    ping = frames.sample_messages()["hello"]
    reported = msgspec.json.decode(sample_members.json_file(ping))
    assert not list(differences(reported, ping))
    assert list(differences(reported | {"name": "n2"}, ping)) == [".name: 'n1' where 'n2' was"]
    assert list(differences(reported | {"more": 1}, ping)) == [".more: gone"]
    assert list(differences(reported | {"features": ["a-feature"]}, ping)) == [".features: 2 where 1 were"]
    assert list(differences({k: v for k, v in reported.items() if k != "hears"}, ping)) == [".hears: b'hears-it' out of nothing"]
    assert list(differences({k: v for k, v in reported.items() if k != "ask"}, ping)) == []
    assert list(differences({"a": 1}, {"a": True})) == ["[a]: True where 1 was"]


# -- the files themselves ---------------------------------------------------------------------------------------------------


def test_no_golden_file_was_changed_and_none_is_without_a_hash() -> None:
    sums = dict(reversed(line.split("  ")) for line in (DIRECTORY / SUMS).read_text().splitlines())
    assert sums.keys() == {str(path.relative_to(DIRECTORY)) for path in DIRECTORY.glob("*/*")}, "run python -m scripts.golden sums"
    changed = [name for name, kept in sums.items() if hashlib.sha256((DIRECTORY / name).read_bytes()).hexdigest() != kept]
    assert changed == [], "golden files must not change: add new files instead"


def test_this_version_has_golden_files_of_every_class_and_kind() -> None:
    named = {content(path)["class"] for path in files("frames", ".frames") if path.parent.name == FRAMES}
    assert named == set(map(class_name, MESSAGE_TYPES.values())), "run python -m scripts.golden frames"
    kinds = {content(path)["edit"]["kind"] for path in files("edits", ".edit") if path.parent.name == EDITS_DIRECTORY}
    assert kinds == KIND_LEVELS.keys() | {"merge-9"}
    assert all(list((DIRECTORY / name).glob("*.json")) for name in DIRECTORIES)


@pytest.mark.parametrize("name", DIRECTORIES)
def test_this_version_reproduces_its_golden_files(name: str) -> None:
    """The comparison is byte for byte, including hashes and signatures. An intended change needs a new version and directory."""
    made = dict(DIRECTORIES[name]())
    kept = {path.name: path.read_bytes() for path in (DIRECTORY / name).iterdir()}
    assert made.keys() == kept.keys()
    assert [file for file in made if made[file] != kept[file]] == []


def test_a_golden_file_is_never_overwritten(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    kept = tmp_path / FRAMES / "ping.frames"
    kept.parent.mkdir()
    kept.write_bytes(b"as it was")
    main(["frames", str(tmp_path)])
    sums = (tmp_path / SUMS).read_bytes()
    assert kept.read_bytes() == b"as it was"
    assert capsys.readouterr().out.count(" files made") == len(DIRECTORIES)
    assert {path.parent.name for path in tmp_path.glob("*/*")} == DIRECTORIES.keys()
    kept.write_bytes(b"changed")
    main(["frames", str(tmp_path)])
    assert (tmp_path / SUMS).read_bytes() == sums, "so the change is noticed"
    assert capsys.readouterr().out.count("left as it is") == len(DIRECTORIES)
    with pytest.raises(SystemExit, match="usage"):
        main(["all"])


# -- messages ---------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("kind", MESSAGE_TYPES.values())
def test_a_message_of_every_class_can_be_built_from_its_declaration(kind: type[WireMessage]) -> None:
    message = frames.filled_value(msgspec.inspect.type_info(kind))
    assert codec.decode_message(*codec.encode_message(message)) == message
    assert all(getattr(message, name) for name in message.__struct_fields__), "nothing is left empty"


@pytest.mark.parametrize("path", files("frames", ".frames"), ids=lambda path: f"{path.parent.name}/{path.stem}")
def test_golden_frames_decode_unchanged(path: Path) -> None:
    reported, data = content(path), path.read_bytes()
    header, body = data[: codec.HEADER_BYTES], data[codec.HEADER_BYTES :]
    message = codec.decode_message(header, body)
    assert class_name(type(message)) == reported["class"]
    assert codec.session_of(header).hex() == reported["session"]
    assert list(differences(reported["message"], message)) == []
    if isinstance(message, Digest) and message.full:
        assert clock_hash(message.clock) == message.clock_hash
    if path.parent.name == FRAMES:
        assert codec.encode_message(message, codec.session_of(header)) == (header, body)


# -- edits ------------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("path", files("edits", ".edit"), ids=lambda path: f"{path.parent.name}/{path.stem}")
def test_a_golden_edit_decodes_unchanged_and_its_signature_verifies(path: Path) -> None:
    reported, signed = content(path), decode_edit(path.read_bytes())
    assert list(differences(reported["edit"], signed.edit)) == []
    assert signed.signature.hex() == reported["signature"]
    Ed25519PublicKey.from_public_bytes(bytes.fromhex(reported["signed_by"])).verify(signed.signature, signed.body)
    assert verify_signature(bytes.fromhex(reported["signed_by"]), signed.body, signed.signature)
    unknown = {name: value for name, value in msgspec.msgpack.decode(signed.body).items() if name not in reported["edit"]}
    assert unknown == reported["unknown"]
    if path.parent.name == EDITS_DIRECTORY and not unknown:
        assert encode_body(signed.edit) == signed.body
        assert seal(signed.edit, signed.body, signed.signature).raw == path.read_bytes()


@pytest.mark.parametrize("name", sorted(path.name for path in DIRECTORY.glob("edits-*")))
def test_all_golden_edits_of_a_version_are_accepted(name: str) -> None:
    edits = sorted((decode_edit(path.read_bytes()) for path in (DIRECTORY / name).glob("*.edit")), key=lambda signed: signed.edit.wall)
    replica = Replica(sample_members.CLUSTER, verify_signature)
    for signed in edits:
        assert replica.admit(signed) is Admission.READY
        replica.commit(signed)
    assert list(replica.raw_edits()) == [signed.raw for signed in edits]


# -- health -----------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("path", files("heads", ".head"), ids=lambda path: f"{path.parent.name}/{path.stem}")
def test_the_signed_health_data_is_unchanged(path: Path) -> None:
    reported = content(path)
    head = reported["head"]
    position = Head(bytes.fromhex(head["actor"]), head["epoch"], head["seq"], head["beat"], bytes.fromhex(head["clock_tag"]))
    entries = [CellEntry(entry["seq"], msgspec.convert(entry["cell"], Cell)) for entry in reported["entries"]]
    marks = [digest_entry(entry) for entry in entries]
    assert map_hash(sorted(each.digest for each in marks)).hex() == reported["map_hash"]
    assert sum(each.size for each in marks) == reported["size"]
    signature = bytes.fromhex(reported["signature"])
    Ed25519PublicKey.from_public_bytes(bytes.fromhex(reported["signed_by"])).verify(signature, path.read_bytes())
    assert head_body(reported["node"], position, bytes.fromhex(reported["map_hash"]), reported["size"]) == path.read_bytes()
    stream = HealthStream(reported["node"], position)
    stream.set_entries({entry.cell.key: store_own_entry(entry) for entry in entries})
    assert stream.delta(None, 0).body == path.read_bytes()


# -- snapshots --------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("path", files("snapshots", ".snapshot"), ids=lambda path: f"{path.parent.name}/{path.stem}")
def test_a_golden_snapshot_gives_the_same_state(path: Path) -> None:
    reported = content(path)
    trusted = {bytes.fromhex(who): bytes.fromhex(key) for who, key in reported["trusted"].items()}
    found = snapshot.read_snapshot(path.read_bytes(), sample_members.CLUSTER, verify_signature, trusted)
    replica = Replica(sample_members.CLUSTER, verify_signature, found.log, found.checkpoint)
    assert (
        list(differences(reported["clock"], replica.registers.clock))
        == list(differences(reported["floor"], dict(replica.stable_clock)))
        == []
    )
    assert len(replica) == reported["kept"]
    assert replica.registers.state_hash.hex() == reported["state_hash"]
    assert {key: [s.value for s in replica.registers.siblings(key)] for key in replica.registers} == reported["values"]
