"""Parsing of endpoints and CURVE keys: every accepted value is usable by a socket."""

import pytest
import zmq
from hypothesis import given
from hypothesis import strategies as st
from zmq.utils import z85

from gossip.wire.addresses import TcpEndpoint, is_curve_key, parse_endpoint
from store.errors import UsageError


@pytest.mark.parametrize(
    ("text", "host", "port", "numeric"),
    [
        ("tcp://127.0.0.1:7946", "127.0.0.1", 7946, True),
        ("tcp://[2001:db8::7]:1", "2001:db8::7", 1, True),
        ("tcp://[fe80::1%eth0]:7946", "fe80::1%eth0", 7946, True),
        ("tcp://node7.example:65535", "node7.example", 65535, False),
        ("tcp://pve_1:7946", "pve_1", 7946, False),
    ],
)
def test_endpoints_are_read_and_written_back(text: str, host: str, port: int, numeric: bool) -> None:
    endpoint = parse_endpoint(text)
    assert (endpoint, endpoint.is_numeric, str(endpoint)) == (TcpEndpoint(host, port), numeric, text)


@pytest.mark.parametrize(
    "text",
    ["", "tcp://", "127.0.0.1:1", "ipc:///tmp/x", "inproc://zeromq.zap.01", "tcp://h:65536", "tcp://h:", "tcp://h", "tcp://[::1]",
     "tcp://[zz]:1", "tcp://::1:7946", "tcp://300.1.1.1:7", "tcp://a b:1", "tcp://h:1\n", "tcp://-h:1", "tcp://a..b:1", "tcp://eth0;127.0.0.1:1",
     "tcp://" + "a" * 64 + ":1", "tcp://" + "a." * 200 + ":1", "tcp://h:1/path", "tcp://h:+1", "tcp://h:١"],
)  # fmt: skip
@pytest.mark.parametrize("listening", [False, True])
def test_anything_else_is_refused(text: str, listening: bool) -> None:
    with pytest.raises(UsageError) as caught:
        parse_endpoint(text, listening=listening)
    assert caught.value.code == "bad-endpoint"


@pytest.mark.parametrize("text", ["tcp://*:7946", "tcp://127.0.0.1:0", "tcp://*:0"])
def test_wildcards_are_only_for_listening(text: str) -> None:
    assert str(parse_endpoint(text, listening=True)) == text
    with pytest.raises(UsageError):
        parse_endpoint(text)


@given(st.text(max_size=60) | st.from_regex(r"tcp://[0-9a-z.:\[\]%*-]{0,30}:[0-9]{0,6}", fullmatch=True))
def test_parsing_raises_nothing_but_usage_errors(text: str) -> None:
    try:
        endpoint = parse_endpoint(text, listening=True)
    except UsageError:
        return
    assert parse_endpoint(str(endpoint), listening=True) == endpoint


@given(st.binary(min_size=32, max_size=32))
def test_any_32_bytes_encode_to_a_valid_key(raw: bytes) -> None:
    assert is_curve_key(z85.encode(raw).decode())


@given(st.text(alphabet=st.sampled_from("09azAZ.-:+=^!/*?&<>()[]{}@%$#"), min_size=40, max_size=40) | st.text(min_size=39, max_size=41))
def test_an_accepted_key_is_valid_for_libzmq(text: str) -> None:
    try:
        zmq.curve_public(text.encode())
        accepted = len(text) == 40
    except (zmq.ZMQError, ValueError, KeyError):
        accepted = False
    # libzmq lets some overflowing groups pass that no encoder makes; never the other way round.
    assert accepted or not is_curve_key(text)
