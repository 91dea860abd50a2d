"""Redaction of reservation keys in the texts of a dump."""

import msgspec
import pytest

from agent.api.operations.dump import redact_reservation_keys


@pytest.mark.parametrize("key", ["0x1", "0XFEED", "123abc"])
@pytest.mark.parametrize(
    "text",
    [
        "\treservation_key\tKEY\n\tuid 0x5\n",
        'reservation_key  "KEY:aptpl"',
        "reservation-key=KEY",
        "reservation_key of '3624a9370e92ace0b12e941bf000cb4d5' is 'KEY', not 'KEY'",
        "reservation-key file",
        "reservation-key is the same on 3 nodes \\",
    ],
)
def test_only_the_key_is_redacted(text: str, key: str) -> None:
    document = msgspec.json.encode([text.replace("KEY", key), "0x7"])
    assert msgspec.json.decode(redact_reservation_keys(document)) == [text.replace("KEY", "(hidden)"), "0x7"]
