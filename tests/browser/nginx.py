"""A real nginx with TLS, configured with the shipped example."""

import contextlib
import os
import shutil
import socket
import subprocess
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from scripts.cluster.nodes import wait_for
from scripts.cluster.ports import free_ports

EXAMPLE = Path(__file__).parents[2] / "packaging" / "pathmesh.nginx.conf"
HOST = "pathmesh.localhost"
"""Chromium resolves this name to the loopback without DNS. For the agent, it is not a loopback name."""
MAIN_CONFIG = """
daemon off;
master_process off;
pid nginx.pid;
error_log error.log info;
events {}
http {
    access_log access.log;
    gzip on;
    client_body_temp_path body;
    proxy_temp_path proxy;
    fastcgi_temp_path fastcgi;
    uwsgi_temp_path uwsgi;
    scgi_temp_path scgi;
    include site.conf;
}
"""


def write_certificate(directory: Path) -> None:
    key, name, now = ec.generate_private_key(ec.SECP256R1()), x509.Name.from_rfc4514_string(f"CN={HOST}"), datetime.now(UTC)
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, now - timedelta(days=1), now + timedelta(days=1))
    pem = serialization.Encoding.PEM
    (directory / "pathmesh.pem").write_bytes(builder.sign(key, hashes.SHA256()).public_bytes(pem))
    (directory / "pathmesh.key").write_bytes(key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()))


def write_site(prefix: Path, port: int, upstream: str) -> None:
    """Write the example with the test's name, addresses and certificate, and no other change."""
    site = EXAMPLE.read_text()
    for shipped, own in {
        "listen 443 ": f"listen 127.0.0.1:{port} ",
        "pathmesh.example.org": HOST,
        "127.0.0.1:480": upstream,
        "/etc/ssl/certs": str(prefix),
        "/etc/ssl/private": str(prefix),
    }.items():
        assert shipped in site
        site = site.replace(shipped, own)
    (prefix / "site.conf").write_text(site)


@contextlib.contextmanager
def running_nginx(prefix: Path, upstream: str) -> Iterator[str]:
    """Yield the URL of an nginx in front of `upstream`, with its files in `prefix`. Skip the test without nginx."""
    program = shutil.which("nginx") or shutil.which("/usr/sbin/nginx")
    if program is None:
        assert os.environ.get("PATHMESH_REQUIRE_TOOLS") != "1", "nginx is not installed"
        pytest.skip("needs nginx: apt install nginx")
    [port] = free_ports(1)
    write_certificate(prefix)
    write_site(prefix, port, upstream)
    (prefix / "nginx.conf").write_text(MAIN_CONFIG)
    with subprocess.Popen([program, "-p", prefix, "-c", "nginx.conf", "-e", "stderr"]) as nginx:
        try:
            wait_for("nginx listens", lambda: socket.create_connection(("127.0.0.1", port), 1).close() or True)
            yield f"https://{HOST}:{port}"
        finally:
            nginx.kill()
