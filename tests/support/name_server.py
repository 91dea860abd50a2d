"""A replacement for the system's resolver, so that no lookup of a test leaves the machine."""

import socket
import threading

import pytest

from scripts.cluster.patience import patient


class NameServer:
    """A table of names that answers every lookup. Lookups hang while `answering` is cleared."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, addresses: dict[str, list[str]]) -> None:
        self.addresses = addresses
        self.answering = threading.Event()
        self.answering.set()
        self.lookups: list[threading.Thread] = []
        monkeypatch.setattr(socket, "getaddrinfo", self._look_up)

    def _look_up(self, host: str, port: int, *_: object, **__: object) -> list[tuple[object, ...]]:
        self.lookups.append(threading.current_thread())
        self.answering.wait(patient(30))
        if host not in self.addresses:
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
        return [(socket.AF_INET, socket.SOCK_STREAM, socket.IPPROTO_TCP, "", (address, port)) for address in self.addresses[host]]
