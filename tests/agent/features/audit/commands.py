"""Commands on a node with given settings, and the checks that its audit lists."""

import json

from agent.cli.root import root
from tests.support.command_line import runner


def run(settings, *words, status=0):
    result = runner().invoke(root, ["--config", str(settings.source), *map(str, words)], catch_exceptions=False)
    assert result.exit_code == status, result.stdout + result.stderr
    return result.stdout if "--json" in words else result.stdout + result.stderr


def checks(settings, *words, status=0):
    return {check["code"]: check for check in json.loads(run(settings, "audit", "--json", *words, status=status))["checks"]}
