"""Print the state of Pathmesh on this host as one line of JSON. The script only reads, and works without the package or the agent."""

import http.client
import json
import os
import re
import socket
import sys
import tomllib
from pathlib import Path
from typing import Any

SETTINGS_FILE = Path("/etc/pathmesh/pathmesh.toml")
IPV6_LISTENERS = {"listen": "tcp://[::]:7946", "join_listen": "tcp://[::]:7947"}
"""The settings that `init` and `join` save for a node with an IPv6 address."""
DIRECTORIES = {"state_dir": "/var/lib/pathmesh", "keys_dir": "/etc/pathmesh/keys"}
AGENT_TIMEOUT_SECONDS = 10


def read_settings() -> dict[str, Any] | None:
    """Return the tables of the settings file, or None if the file is not valid TOML."""
    try:
        tables = tomllib.loads(SETTINGS_FILE.read_text(encoding="utf-8-sig"))
    except FileNotFoundError:
        return {}
    except ValueError:
        return None
    return tables if all(isinstance(table, dict) for table in tables.values()) else None


def read_cluster(guard: Path) -> dict[str, str]:
    """Return the ID and the name of the node's cluster, or nothing if the guard file is missing or damaged.

    The file is MessagePack, which the standard library cannot decode. A string is one byte 0xa0 + length, or 0xd9 and a length byte.
    """
    data = guard.read_bytes() if guard.exists() else b""
    match = re.search(rb"(?s)pathmesh-guard-1.*?\xaacluster_id\xd9\x20([0-9a-f]{32})\xaccluster_name(?:([\xa0-\xbf])|\xd9(.))", data)
    if match is None:
        return {}
    length = match[2][0] - 0xA0 if match[2] else match[3][0]
    return {"cluster_id": match[1].decode(), "cluster_name": data[match.end() : match.end() + length].decode(errors="replace")}


def ask_agent(path: Path, route: str) -> Any:
    """Return the agent's response to a GET request. Raises OSError or HTTPException if the agent does not answer."""
    with socket.socket(socket.AF_UNIX) as stream:
        stream.settimeout(AGENT_TIMEOUT_SECONDS)
        stream.connect(str(path))
        connection = http.client.HTTPConnection("localhost")
        connection.sock = stream
        connection.request("GET", route)
        return json.load(connection.getresponse())


def inspect_agent(path: Path) -> dict[str, Any]:
    """Return the state of the agent that listens on the socket `path`."""
    try:
        readiness = ask_agent(path, "/readyz")
        if not readiness.get("ready"):
            return {"problem": json.dumps(readiness)}
        roles = {member["name"]: member["role"] for member in ask_agent(path, "/v1/members")["members"]}
    except (OSError, http.client.HTTPException) as error:
        return {"problem": f"{path}: {error}"}
    # The agent creates its socket when it starts, so a newer settings file has not been read yet.
    needs_restart = SETTINGS_FILE.exists() and SETTINGS_FILE.stat().st_mtime > path.stat().st_mtime
    return {"ready": True, "caught_up": readiness["caught_up"], "role": roles[readiness["node"]], "needs_restart": needs_restart}


def inspect_host() -> dict[str, Any]:
    """Return everything that the role needs to know about this host."""
    settings = read_settings()
    node, gossip, api, multipath = ((settings or {}).get(name, {}) for name in ("node", "gossip", "api", "multipath"))
    state_dir, keys_dir = (Path(node.get(name, default)) for name, default in DIRECTORIES.items())
    cluster = read_cluster(state_dir / "guard")
    has_data = any(path.exists() for path in (state_dir / "pathmesh.db", state_dir / "guard", *keys_dir.glob("*")))
    debian_version = Path("/etc/debian_version")
    return {
        "debian": debian_version.read_text().strip().partition(".")[0] if debian_version.exists() else "",
        "installed": Path("/usr/bin/pathmesh").exists(),
        "settings_readable": settings is not None,
        "standard_directories": [state_dir, keys_dir] == [Path(default) for default in DIRECTORIES.values()],
        "mode": multipath.get("mode", ""),
        "addresses": {name: gossip[name] for name in ("advertise", "join_advertise") if name in gossip},
        "ipv6_listeners": {name: value for name, value in IPV6_LISTENERS.items() if gossip.get(name) == value},
        "has_data": has_data,
        "member": bool(cluster),
        **{"cluster_id": "", "cluster_name": ""} | cluster,
        **{"ready": False, "caught_up": False, "role": "", "needs_restart": False, "problem": ""}
        | inspect_agent(Path(api.get("socket", "/run/pathmesh/pathmesh.sock"))),
    }


if __name__ == "__main__":
    if os.geteuid() != 0:  # Without root, a node could look like a host that has no data.
        sys.exit("the Pathmesh role needs root: set `become: true` in the play")
    print(json.dumps(inspect_host()))
