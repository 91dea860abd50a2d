"""Whether the node of which this one is a copy still runs. Peers cannot tell a copy so: they speak to the original's address."""

import zmq
from zmq.utils.monitor import recv_monitor_message

from gossip.wire.keys import NodeKeys

WAIT_MS = 2_000
_HAS_THE_KEY = zmq.EVENT_HANDSHAKE_SUCCEEDED | zmq.EVENT_HANDSHAKE_FAILED_AUTH
"""A CURVE server judges its client only after it has opened a greeting that was sealed for its own key (ZeroMQ RFC 26)."""


def answers(endpoint: str, keys: NodeKeys) -> bool:
    """Whether a process with these keys listens there. One handshake, no message; to be asked before this one listens. Blocks."""
    with zmq.Context() as context, context.socket(zmq.DEALER) as dealer:
        dealer.linger = 0
        dealer.set(zmq.RECONNECT_IVL, -1)
        dealer.set(zmq.IPV6, int("[" in endpoint))
        dealer.curve_serverkey = dealer.curve_publickey = keys.mesh_public.encode()
        dealer.curve_secretkey = keys.mesh_secret.encode()
        with dealer.get_monitor_socket(_HAS_THE_KEY | zmq.EVENT_CLOSED | zmq.EVENT_DISCONNECTED) as monitor:
            try:
                dealer.connect(endpoint)
                return bool(monitor.poll(WAIT_MS) and recv_monitor_message(monitor)["event"] & _HAS_THE_KEY)
            except zmq.ZMQError:
                return False
            finally:
                dealer.disable_monitor()
