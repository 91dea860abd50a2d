"""The files of another node, as far as the cluster knows them."""

import asyncio
from typing import Any

from agent.edits.host_facts import read_version
from agent.edits.writer import problem_json
from agent.view.cluster_view import Picture
from apply.files.render import render
from store.errors import UsageError


async def rendered_for(picture: Picture, name: str) -> dict[str, Any]:
    """What the configuration gives for the multipath-tools that a node told of, else for the newest. UsageError `not-found`.

    What is on its disk only that node knows: there is no `diff`, and nothing of what it keeps for maps that are in use.
    """
    if name not in picture.node_names():
        raise UsageError(f"no node named {name[:80]!r}", code="not-found", hint="see `pathmesh node ls`")
    config, told = picture.config, picture.node_facts(name).tools_version
    version = read_version(told)
    rendered = await asyncio.to_thread(render, config.model, digest=config.apply_digest, tools_version=version)
    return {
        "other_node": name,
        "tools_version": told if version else None,
        "files": {file: each.content.decode() for file, each in sorted(rendered.files.items())},
        "diff": None,
        "skipped": [problem_json(problem) for problem in rendered.skipped],
    }
