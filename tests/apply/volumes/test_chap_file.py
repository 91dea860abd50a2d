"""The CHAP credentials file: parsing, permissions, and error messages that never reveal its content."""

import os
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from apply.volumes.chap_file import ChapCredentials, parse_chap_file, read_chap_file
from store.limits import limit

IQN = "iqn.2001-05.com.example:a"
FILE = Path("/etc/pathmesh/chap.toml")
HEAD = f"[[login]]\ntarget = '{IQN}'\nportals = ['10.0.1.10', '10.0.2.10:3261']\n"
GOOD = f"{HEAD}username = 'n1'\npassword = 'geheim'\n"
DISCOVERY = "[[discovery]]\nportals = '10.0.1.10 [2001:db8:0::1]'\nusername = 'ask'\npassword = 'me'\n"


def parse_errors(text: str) -> list[str]:
    return [str(error) for error in parse_chap_file(FILE, text.encode()).errors]


def test_each_credential_is_for_a_target_and_its_portals() -> None:
    found = parse_chap_file(FILE, f"# ours\n{GOOD}\n{DISCOVERY}username_in = 'a' # comment\npassword_in = 'b'\n".encode())
    assert found.errors == ()
    assert found.login(IQN.upper(), "10.0.1.10:3260") == found.login(IQN, "10.0.2.10:3261") == ChapCredentials("n1", "geheim")
    assert found.login(IQN, "10.0.2.10:3260") is found.login(f"{IQN}b", "10.0.1.10:3260") is None
    assert found.discoveries == dict.fromkeys(("10.0.1.10:3260", "[2001:db8::1]:3260"), ChapCredentials("ask", "me", "a", "b"))
    assert "geheim" not in repr(found)


@pytest.mark.parametrize(
    "data",
    [
        GOOD.encode("utf-8-sig"),
        GOOD.replace("\n", "\r\n").encode(),
        GOOD.replace("[[login]]", "[login]").encode(),
        GOOD.replace("[[login]]", " [[ login ]]  # first").encode(),
        GOOD.replace(", ", ",\n  # the other one\n").encode(),
        GOOD.replace("'", '"').encode(),
    ],
)
def test_equivalent_notations_give_the_same_result(data: bytes) -> None:
    assert parse_chap_file(FILE, data) == parse_chap_file(FILE, GOOD.encode()) and not parse_chap_file(FILE, data).errors


def test_the_example_in_the_manual_is_valid() -> None:
    manual = (Path(__file__).parents[3] / "docs/how-to/iscsi-and-lvm.md").read_text()
    found = parse_chap_file(FILE, manual.partition("```toml\n")[2].partition("```")[0].encode())
    assert (len(found.logins), len(found.discoveries), found.errors) == (2, 1, ())


def test_several_targets_and_an_empty_file() -> None:
    text = GOOD + GOOD.replace(":a", ":b").replace("geheim", "other")
    assert {chap.password for chap in parse_chap_file(FILE, text.encode()).logins.values()} == {"geheim", "other"}
    assert parse_chap_file(FILE, b"# nothing yet\n\n").errors == ()


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("geheim\n" + GOOD, ["line 1: expected a name, `=` and a quoted string"]),
        (GOOD.removeprefix("[[login]]\n"), ["line 1: expected [[login]] or [[discovery]] before this line"]),
        (GOOD.replace("login", "logins"), ["line 1: expected [[login]] or [[discovery]]"]),
        (
            GOOD + "pass = 'geheim'",
            ["line 6: unknown name ([[login]] accepts target, portals, username, password, username_in, password_in)"],
        ),
        (GOOD + "password = 'geheim'", ["line 6: password is already set in line 5. Start each target with [[login]]"]),
        (GOOD + "\n# so:\ngeheim\n", ["line 8: expected a name, `=` and a quoted string"]),
        (GOOD + "# \x01\n", ["line 6: expected a name, `=` and a quoted string"]),
        (GOOD.replace("'geheim'", "'geheim"), ["line 5: password cannot be parsed. Use the form password = 'text'"]),
        (GOOD.replace("'geheim'", "4711"), ["line 5: password must be a string. Use the form password = 'text'"]),
        (GOOD.replace("'geheim'", "[" * 5000), ["line 5: password cannot be parsed. Use the form password = 'text'"]),
        (
            GOOD.replace("geheim", "geheim "),
            ["line 5: password is empty, begins or ends with a space, or contains a non-printable character"],
        ),
        (GOOD.replace("geheim", "ü" * 128), ["line 5: password is longer than 255 bytes"]),
        (GOOD + "username_in = 'x'", ["line 1: [[login]] is missing password_in"]),
        (
            GOOD + "username_in = 'x'\npassword_in = 'geheim'",
            ["line 7: password_in must differ from password, as open-iscsi requires (RFC 7143, section 9.2.1)"],
        ),
        (GOOD + GOOD, ["line 8: the table in line 1 already has credentials for one of these portals"]),
        (GOOD.replace(IQN, "disk"), ["line 2: target must be an iSCSI name, such as iqn.2001-05.com.example:a"]),
    ],
)
def test_errors_are_reported_with_their_line(text: str, expected: list[str]) -> None:
    assert parse_errors(text) == expected
    assert parse_chap_file(FILE, text.encode()).logins == {}


@pytest.mark.parametrize("portals", ["['san.example']", "'10.0.1'", "[]", "7", "['10.0.1.10', 7]", "['10.0.1.10:0']"])
def test_a_portal_is_an_address(portals: str) -> None:
    [expected] = parse_errors(GOOD.replace("['10.0.1.10', '10.0.2.10:3261']", portals))
    assert expected.startswith("line 3: portals must be IP addresses")


def test_all_errors_are_reported_together() -> None:
    text = HEAD.replace("']", "'") + "username = n1\npassword = \"geheim\n[[discovery]]\nportals = 'x'\n"
    assert [expected.partition(":")[0] for expected in parse_errors(text)] == ["line 3", "line 4", "line 5", "line 6", "line 7"]


def test_a_password_does_not_depend_on_the_encoding() -> None:
    text = GOOD.replace("heim", "höim")
    for data in (text.encode("cp1252"), text.encode("utf-16"), text.encode() + b"# K\xf6ln"):
        assert {login.password for login in parse_chap_file(FILE, data).logins.values()} == {"gehöim"}
    assert "UTF-16 without a byte order mark" in str(parse_chap_file(FILE, text.encode("utf-16-le")).errors[0])
    assert not parse_chap_file(FILE, GOOD.encode() + b"# K\xf6ln").errors, "in a remark it means nothing"


@settings(max_examples=3 * settings().max_examples)
@given(st.data())
def test_errors_never_reveal_the_content_of_the_file(data: st.DataObject) -> None:
    """The file is damaged by deleting or moving a part of it."""
    text = (GOOD + DISCOVERY).replace("geheim", "Zx7Qvb").replace("'me'", "'Zx7Qvb'").replace("'n1'", "Zx7Qvb=")
    cut, end = sorted(data.draw(st.tuples(st.integers(0, len(text)), st.integers(0, len(text)))))
    to = data.draw(st.integers(0, len(text)))
    rest = text[:cut] + text[end:]
    found = parse_chap_file(FILE, (rest[:to] + data.draw(st.sampled_from(["", text[cut:end], "\n", "'", "Zx7Qvb"])) + rest[to:]).encode())
    assert "Zx7" not in " ".join(map(str, found.errors)) and "Qvb" not in repr(found)


# -- permissions ----------------------------------------------------------------------------------------------------


def written(directory: Path, mode: int = 0o600, text: str = GOOD) -> Path:
    file = directory / "chap.toml"
    file.write_text(text)
    file.chmod(mode)
    return file


def test_a_file_for_its_owner_alone_is_used(tmp_path: Path) -> None:
    assert len(read_chap_file(written(tmp_path)).logins) == 2
    assert read_chap_file(tmp_path / "absent").errors == () and not read_chap_file(tmp_path / "absent").logins


@pytest.mark.parametrize("mode", [0o640, 0o604, 0o620, 0o644])
def test_a_file_accessible_to_others_is_rejected_and_its_other_errors_are_reported(tmp_path: Path, mode: int) -> None:
    found = read_chap_file(written(tmp_path, mode, GOOD + "x"))
    assert not found.logins and "chmod 600" in found.errors[0].message and found.errors[1].line == 6


def test_a_file_owned_by_another_user_is_rejected(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    real = os.fstat

    def of_another(descriptor: int) -> os.stat_result:
        about = list(real(descriptor))
        about[4] = 4711
        return os.stat_result(about)

    monkeypatch.setattr("apply.volumes.chap_file.os.fstat", of_another)
    found = read_chap_file(written(tmp_path))
    assert not found.logins and "is owned by user 4711" in found.errors[0].message


def test_irregular_and_oversized_files_are_rejected(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "pipe", 0o600)
    assert [str(error) for error in read_chap_file(tmp_path / "pipe").errors] == ["not a regular file"]
    assert read_chap_file(tmp_path).errors and read_chap_file(written(tmp_path) / "below").errors
    assert "larger than" in read_chap_file(written(tmp_path, text="#" * (limit("chap_file_bytes") + 1))).errors[0].message
