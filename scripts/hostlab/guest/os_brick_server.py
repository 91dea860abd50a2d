"""A stand-in for OpenStack's compute service: one process that calls the real os-brick, whose import is slow.

It listens on the unix socket that its argument names. Each connection has one request and one response, each a line of JSON.
"""

# Only the guests have os-brick and its libraries.
# mypy: disable-error-code="import-not-found"

import json
import logging
import socketserver
import sys
from typing import Any

import os_brick
from os_brick import privileged
from os_brick.initiator import connector
from oslo_concurrency import lockutils
from oslo_config import cfg


def call(request: dict[str, Any]) -> Any:
    """Connect, extend or disconnect the volume of a request, and return the result of os-brick."""
    portals = request["portals"]
    volume = {
        "target_portal": portals[0],
        "target_iqn": request["iqn"],
        "target_lun": request["lun"],
        "target_portals": portals,
        "target_iqns": [request["iqn"]] * len(portals),
        "target_luns": [request["lun"]] * len(portals),
    }
    iscsi = connector.InitiatorConnector.factory("ISCSI", root_helper="", use_multipath=True)
    if request["action"] == "connect":
        return iscsi.connect_volume(volume)
    if request["action"] == "extend":
        return iscsi.extend_volume(volume)
    return iscsi.disconnect_volume(volume, None)


class Handler(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        request = json.loads(self.rfile.readline())
        try:
            answer = {"result": call(request)}
        except Exception as error:
            logging.getLogger(__name__).exception("%s has failed", request)
            answer = {"error": str(error)}
        self.wfile.write(f"{json.dumps(answer)}\n".encode())


def main() -> None:
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
    privileged.default.set_client_mode(False)  # This process is root, so it needs no privileged helper.
    lockutils.set_defaults("/run/lock")
    os_brick.setup(cfg.CONF)
    socketserver.UnixStreamServer(sys.argv[1], Handler).serve_forever()


if __name__ == "__main__":
    main()
