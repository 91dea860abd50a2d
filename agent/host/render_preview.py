"""The preview of an apply on this host, for `pathmesh render`. It writes nothing."""

from dataclasses import replace

from agent.responses.host import ApplyEffectsJson, OwnRenderJson
from apply.cells.published_finding import PublishedFinding
from apply.files.dropins import DropIns
from apply.files.host_paths import HostPaths
from apply.files.render import MAIN_DROP_IN, NAMES_DROP_IN, QUEUEING_DROP_IN, Rendered, keeping_overrides, render_diff
from apply.reconcile.attempt import ApplyPreview
from store.codes.finding import Finding
from store.codes.finding_json import MessageJson
from store.codes.table import advice_for


def preview_json(rendered: Rendered, preview: ApplyPreview, paths: HostPaths, mode: str) -> OwnRenderJson:
    """Return the files that an apply would write, their diff against the installed ones, and the apply's other effects.

    `rendered` follows from the configuration alone. The `preview` knows where the state of this host makes an apply depart from it.
    """
    rendered = keeping_overrides(rendered, preview.overrides)
    current = DropIns(paths.conf_dir, paths.backup_dir).installed()
    unchanged = {name: current[name] for name in preview.unchanged_files & current.keys() & rendered.files.keys()}
    exceptions = {NAMES_DROP_IN: preview.friendly_names, MAIN_DROP_IN: preview.main, QUEUEING_DROP_IN: preview.queueing}
    planned = {name: file for name, file in exceptions.items() if file}
    rendered = replace(rendered, files={**rendered.files, **planned, **unchanged})
    return {
        "files": {name: file.content.decode() for name, file in sorted(rendered.files.items())},
        "diff": render_diff(paths.conf_dir, {name: file.content for name, file in current.items()}, rendered),
        "skipped": [p.problem_json() for p in rendered.skipped],
        "mode": mode,
        **_effects_json(preview),
    }


def _effects_json(preview: ApplyPreview) -> ApplyEffectsJson:
    return {
        "allow_list": {
            "append": list(preview.append),
            "disable": list(preview.disable),
            "deferred": [_error_json(error) for error in preview.deferred],
        },
        "maps": {
            "known": preview.daemon,
            "renamed": {wwid: {"from": old, "to": new} for wwid, (old, new) in preview.renamed.items()},
            "made": list(preview.made),
            "released": list(preview.released),
        },
        "refused": [_error_json(error) for error in preview.refused],
    }


def _error_json(error: Finding) -> MessageJson:
    return PublishedFinding.of(error._replace(advice=error.advice or advice_for(error.code))).json()
