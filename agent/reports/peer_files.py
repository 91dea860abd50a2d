"""Rendering of another node's multipath configuration files from the information that the cluster has about that node."""

from typing import Any

from agent.edits.host_facts import parse_tools_version
from agent.view.cluster_view import ClusterView
from apply.files.render import render_drop_ins
from store.errors import UsageError
from store.threads import run_in_thread


async def render_for_node(view: ClusterView, name: str) -> dict[str, Any]:
    """Render the configuration for the multipath-tools version that a node reported, or else for the newest version.

    Only that node knows its files on disk. The result therefore has no `diff`, and lacks the settings that the node retains for
    maps in use. Raises `UsageError` (`not-found`) for an unknown node.
    """
    if name not in view.node_names():
        raise UsageError(f"no node named {name[:80]!r}", code="not-found", hint="see `pathmesh node ls`")
    config, reported = view.config, view.node_facts(name).tools_version
    version = parse_tools_version(reported)
    rendered = await run_in_thread(render_drop_ins, config.model, digest=config.apply_digest, tools_version=version)
    return {
        "other_node": name,
        "tools_version": reported if version else None,
        "files": {file: output.content.decode() for file, output in sorted(rendered.files.items())},
        "diff": None,
        "skipped": [problem.problem_json() for problem in rendered.skipped],
    }
