"""What the agent puts off is not loaded with it, and works when it is needed after all."""

import subprocess
import sys
from pathlib import Path

import pytest

PROGRAM = """
import sys
from agent.cli.lazy_imports import UNUSED, defer_unused
defer_unused()
import agent.main
assert not {"_lzma", "html.entities", "logging.handlers", "aiosqlite", "cryptography"} & set(sys.modules)
import uvicorn.lifespan.off
assert not {"uvicorn.main", "multiprocessing", "agent.web.page"} & set(sys.modules)
assert uvicorn.run and uvicorn.Server is sys.modules["uvicorn"].Server

import asyncio, http.client, importlib.metadata, pathlib
from html import escape
from store.database.sqlite import Database
assert (http.client.responses[404], escape("<")) == ("Not Found", "&lt;") and importlib.metadata.version("click")

async def migrate_and_read():
    database = await Database.open(pathlib.Path(sys.argv[1]))
    assert await database.history(None, 1) == []
    await database.close()
asyncio.run(migrate_and_read())

for name in UNUSED:
    assert not hasattr(sys.modules[name], "no_such_thing") and sys.modules[name].__file__
"""


@pytest.mark.slow
def test_deferred_modules_are_loaded_when_they_are_used(tmp_path: Path) -> None:
    subprocess.run([sys.executable, "-c", PROGRAM, tmp_path], check=True, timeout=60)
