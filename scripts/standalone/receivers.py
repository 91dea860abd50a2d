"""A mail server and a web server with TLS on loopback. As a program, it takes a directory, and writes its certificate and log there."""

import ssl
import sys
import threading
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, HTTPServer
from ipaddress import ip_address
from pathlib import Path

from aiosmtpd.controller import Controller
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

MAIL_PORT, WEB_PORT = 8465, 8443
"""They can be fixed, because the servers run in a network namespace of their own."""
CERTIFICATE, LOG = "certificate.pem", "received"


def _tls_context(directory: Path) -> ssl.SSLContext:
    key, name, now = ec.generate_private_key(ec.SECP256R1()), x509.Name.from_rfc4514_string("CN=receivers"), datetime.now(UTC)
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, now - timedelta(1), now + timedelta(1))
    builder = builder.add_extension(x509.SubjectAlternativeName([x509.IPAddress(ip_address("127.0.0.1"))]), critical=False)
    (directory / CERTIFICATE).write_bytes(builder.sign(key, hashes.SHA256()).public_bytes(Encoding.PEM))
    (directory / "key.pem").write_bytes(key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(directory / CERTIFICATE, directory / "key.pem")
    return context


def serve(directory: Path) -> None:
    """Serve until standard input ends. The log appears when both servers listen, and gets `mail` or the path of each request."""

    def record(what: str) -> None:
        with (directory / LOG).open("a") as log:
            log.write(f"{what}\n")

    class Mailbox:
        async def handle_DATA(self, *_: object) -> str:
            record("mail")
            return "250 OK"

    class Hook(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["Content-Length"]))
            record(self.path)
            self.send_response_only(200)
            self.send_header("Content-Length", "0")
            self.end_headers()

    context = _tls_context(directory)
    Controller(Mailbox(), "127.0.0.1", MAIL_PORT, server_hostname="localhost", ssl_context=context, ready_timeout=60).start()
    web = HTTPServer(("127.0.0.1", WEB_PORT), Hook)
    web.socket = context.wrap_socket(web.socket, server_side=True)
    threading.Thread(target=web.serve_forever, daemon=True).start()
    (directory / LOG).touch()
    sys.stdin.read()


if __name__ == "__main__":
    serve(Path(sys.argv[1]))
