"""What a draft of the configuration would make the nodes write, before anybody commits it.

The files depend on the release of a node's multipath-tools alone, so nodes with the same release have one preview. What a host has of its
own beside them only that host knows.
"""

from collections.abc import Callable, Mapping
from functools import partial
from pathlib import PurePosixPath
from typing import Any

from agent.edits.host_facts import read_version
from agent.edits.writer import problem_json
from agent.view.cluster_view import Picture
from apply.config.model import Model
from apply.files.render import render, render_diff
from apply.options.option import Version
from store.document import OVERRIDES, Document
from store.replica.feature_level import rendering
from store.section_config import apply_digest, config_digest, text_digest

_WHERE = PurePosixPath("/etc/multipath/conf.d")


def preview_of(picture: Picture, after: Document) -> Callable[[], dict[str, Any]]:
    """What the documents as they would be make of the files: per release of the tools its nodes, the difference, and what is left out.

    A node that never told its release counts as one with the newest, as it does when files are written. Who has left is not told of.
    What is returned works it out, on any thread: it takes a while.
    """
    config = picture.config
    groups: dict[Version | None, list[str]] = {}
    for name in sorted(config.members):
        groups.setdefault(read_version(picture.node_facts(name).tools_version), []).append(name)
    return partial(_told, config.model, partial(picture.models, after, config.order), after, groups)


def _told(before: Model, then: Callable[[], Model], after: Document, groups: Mapping[Version | None, list[str]]) -> dict[str, Any]:
    model = then()
    digest = apply_digest(config_digest(after), text_digest(after.get(OVERRIDES, {}).get("text", "")), rendering(model.level))
    told = []
    for version, nodes in sorted(groups.items(), key=lambda item: item[1]):
        # One digest in both headers: it always differs, and says nothing about what is to change.
        old, new = (render(each, digest=digest, tools_version=version) for each in (before, model))
        present = {name: file.content for name, file in old.files.items()}
        told.append(
            {
                "nodes": nodes,
                "tools_version": None if version is None else ".".join(map(str, version)),
                "diff": render_diff(_WHERE, present, new),
                "skipped": [problem_json(problem) for problem in new.skipped],
            }
        )
    allowed, wanted = before.enabled, model.enabled
    return {"nodes": told, "allow_list": {"append": sorted(wanted - allowed), "disable": sorted(allowed - wanted)}}
