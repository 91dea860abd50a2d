"""A client that openapi-python-client generates from the document that an agent serves."""

import json
import re
import subprocess
import sys
from importlib import import_module
from pathlib import Path
from typing import Any

ROOT = Path(__file__).parents[3]
PACKAGE = "generated_pathmesh"


def generate(document: Any, directory: Path) -> None:
    """Install the generator, and write the package into `directory`. Only the plain text bodies may be left out."""
    subprocess.run([ROOT / "scripts/setup", "client"], check=True)
    (directory / "openapi.json").write_text(json.dumps(document))
    (directory / "config.yml").write_text("post_hooks: []\n")  # formatting the code would only take time
    options = ["--path=openapi.json", "--config=config.yml", "--meta=none", f"--output-path={PACKAGE}"]
    command = [sys.executable, "-m", "openapi_python_client", "generate", *options]
    warnings = subprocess.run(command, cwd=directory, capture_output=True, text=True, check=True).stderr
    assert "Unable to" not in warnings and warnings.count("WARNING") == warnings.count("Unsupported content type text/plain"), warnings


class GeneratedClient:
    """The generated package, connected to a socket. `called` collects the routes that were read successfully."""

    def __init__(self, socket: Path) -> None:
        self._socket = socket
        self.models = import_module(f"{PACKAGE}.models")
        self.called: set[str] = set()

    def call(self, method: str, route: str, **arguments: Any) -> Any:
        """Return the parsed response, after checking that it has lost nothing."""
        name = "_".join([method.lower(), *re.findall(r"\w+", route)])
        operation = import_module(f"{PACKAGE}.api.default.{name}")
        transport = import_module("httpx").HTTPTransport(uds=str(self._socket))
        with import_module(PACKAGE).Client("http://localhost", httpx_args={"transport": transport}) as client:
            response = operation.sync_detailed(client=client, **arguments)
        assert response.parsed.to_dict() == json.loads(response.content), route
        assert isinstance(response.parsed, self.models.Error) == (response.status_code != 200), route
        if method == "GET" and response.status_code == 200:
            self.called.add(route)
        return response.parsed
